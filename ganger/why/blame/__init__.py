"""The changes that stop a job, found by undoing them on a copy. Start with `search.py`."""
