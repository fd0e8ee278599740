"""`ganger schedule`: makes the decisions for a real cluster, logs them, and then carries them out.

Start with `scheduler.py`.
"""
