"""Defaults and validation of volumes, devices, and the claims for them.

Each kind has a module, and `../rules_by_kind.py` lists them. `checks.py` has what they share.
"""
