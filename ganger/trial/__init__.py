"""A copy of the cluster in memory, on which changes are made and Pods are scheduled.

Start with `trial.py`.
"""
