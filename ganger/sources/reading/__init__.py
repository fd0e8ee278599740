"""Reading a cluster: which kinds are needed, and the observations in files, lists and audit logs.

Start with `files.py`.
"""
