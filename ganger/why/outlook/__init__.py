"""Whether waiting helps a job, and which jobs are in its way. Start with `prospect.py`."""
