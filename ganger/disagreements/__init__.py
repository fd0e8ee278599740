"""`ganger disagreements`: where ganger and a cluster's own scheduler differ. Start with `listing.py`."""
