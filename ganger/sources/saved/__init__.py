"""Reads objects from files as people save them. `reader.py` is the entry; docs/files.md has the rules."""
