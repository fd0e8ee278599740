"""`ganger history`, `diff` and `timeline`: what has happened in a cluster. Start with `history.py`."""
