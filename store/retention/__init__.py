"""Limits the size of a log: compressed lines, pruning, and a size report. Start with `pruning.py`."""
