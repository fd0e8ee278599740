"""The jobs that a job waits for, and whether waiting for them can help. Start with `blocking_jobs.py`."""
