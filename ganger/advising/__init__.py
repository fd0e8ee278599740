"""ganger's own decisions for a cluster that another scheduler runs, and whether the two agree.

Start with `adviser.py`.
"""
