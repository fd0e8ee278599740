"""The encoding of a State as bytes, and its decoding. Start with `codec.py`."""
