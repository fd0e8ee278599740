"""Explains the state of an object of any kind, by pure functions of the State. Start with `explain.py`."""
