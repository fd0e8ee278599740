"""Finds the objects that people mean by a name, also deleted ones. Start with `find.py`."""
