"""Which nodes fit a Pod, and which is best: node table, filters, scores, placing.

Start with `node_usage.py`, then `place.py`.
"""
