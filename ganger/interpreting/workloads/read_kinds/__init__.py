"""Kinds that ganger only reads. Lists, watches, roles and redaction follow from one declaration each.

Start with `policies.py`, which declares a few small kinds.
"""
