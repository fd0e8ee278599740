"""Reduces an incident to a file that a person can read. Start with `reproduce.py`."""
