"""The Workload of a job, and what the model of Kueue decides about it. Start with `queued_workload.py`."""
