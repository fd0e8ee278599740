"""`ganger whatif`: compares a cluster with and without a change. Start with `whatif.py`."""
