"""A State as bytes, and back. Start with `codec.py`."""
