"""Kueue's queues in a run. Start with `kueue.py`."""
