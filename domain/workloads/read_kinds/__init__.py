"""Kinds that ganger only reads. Lists, watches, roles and redaction follow from one declaration each.

Start with `keeping.py`.
"""
