"""Dynamic resource allocation: the devices of a cluster, the claims for them, and the allocator.

Start with `device_objects.py`, then `allocator.py`.
"""
