"""Gangs of other systems: one adapter for each, which translates them into Kubernetes' own terms.

Start with `adapter.py`.
"""
