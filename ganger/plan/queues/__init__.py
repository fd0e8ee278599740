"""Kueue's queues in a run."""
