"""Reads objects from files as people save them. `reader.py` is the entry.

docs/reference/files.md has the rules.
"""
