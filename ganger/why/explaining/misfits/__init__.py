"""Why Pods do not fit on any node: what keeps them off, and which nodes are nearly suitable."""
