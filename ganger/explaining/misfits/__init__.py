"""Explains why Pods fit on no node: what excludes them, and which nodes are nearly suitable.

Start with `why_none_fits.py`.
"""
