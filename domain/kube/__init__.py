"""Kubernetes' values and texts: quantities, labels, taints, times, messages.

Start with `pod_shape.py` and `node_facts.py`, which have what scheduling reads of a Pod and of a Node.
"""
