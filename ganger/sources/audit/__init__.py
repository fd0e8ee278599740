"""Audit logs of API servers, in whatever wraps them: what they say of a cluster's past.

Start with `entries.py`.
"""
