"""Why Pods do not fit on any node: what keeps them off, and which nodes are nearly suitable.

Start with `why_none_fits.py`.
"""
