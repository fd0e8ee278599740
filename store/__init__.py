"""The event log in SQL: append, read, hash chain, snapshots, leases, files.

Start with `log_reader.py`, then `log.py` and `append.py`.
"""

# In a clone, Python also finds this folder by its short name, and would load a second copy of each class.
if __name__ != "ganger.store":
    raise ImportError(f"import ganger.store, not {__name__}")
