"""The reducer's handlers for real clusters, claims, bindings and other objects, and the steps that all share.

Start with `../reducer.py`, then `pod_changes.py`. The policy `gpu` has its own in `../state/gpu/fold.py`.
"""
