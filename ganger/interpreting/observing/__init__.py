"""Turns the objects of a real cluster into events. Start with `observer.py`."""
