"""Where commands read and change objects: in a store, or on a running server. Start with `backends.py`."""
