"""Which other jobs will end, and which are stalled. Start with `ending_jobs.py`."""
