"""Dynamic resource allocation: the devices of a cluster, the claims for them, and the allocator."""
