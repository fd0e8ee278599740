"""A running cluster, read through its API server: credentials, connection, discovery, lists.

Start with `opening.py`.
"""
