"""Moments and spans of time, as people write them. Start with `moments.py`."""
