"""Gangs of other systems: an adapter each, which says what they are in Kubernetes' own terms.

Start with `adapter.py`.
"""
