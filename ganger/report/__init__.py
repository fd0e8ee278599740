"""`ganger report`: where the GPUs and the waiting went.

`tracker.py` folds the log into the rows of `rows.py`, and `projection.py` caches them in the store.
`report.py` adds them up for a window of time.
"""
