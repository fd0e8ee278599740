"""Reading a cluster: the observations in files, lists and audit logs.

Start with `files.py`.
"""
