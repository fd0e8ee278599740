"""The map of nodes: what a gang or a Pod finds on each node, by rack."""
