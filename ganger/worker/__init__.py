"""Runs a cluster: requests, the cycle worker, the atomic commit, clocks, and the simulated kubelet.

Start with `cycle_worker.py`, which decides, and `atomic_commit.py`, which appends each decision.
`cluster.py` takes the requests.
"""
