"""Finds the nodes that fit a Pod, and the best one: node table, filters, scores, placing.

Start with `node_usage.py`, then `place.py`.
"""
