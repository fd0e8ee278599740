"""`ganger changes`: the operations of a period, and the jobs that each has hurt.

Start with `listing.py`.
"""
