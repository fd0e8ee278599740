"""Validates manifests and fills in defaults, as the API server of Kubernetes does.

Start with `admit.py`; `rules_by_kind.py` lists the rules of each kind.
"""
