"""The reducer's handlers beyond Pods, nodes and groups, and the steps that all handlers share.

Start with `../reducer.py`, then `pod_changes.py`. The policy `gpu` has its own in `../state/gpu/fold.py`.
"""
