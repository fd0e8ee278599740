"""Reads a cluster's past from the audit logs of its API servers, in whatever wraps them.

Start with `entries.py`.
"""
