"""The event log in SQL: append, read, hash chain, snapshots, leases, files.

Start with `log.py`, then `append.py`.
"""
