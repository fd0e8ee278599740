"""Advice for a cause, where no test on a copy of the cluster can show that it helps.

Start with `adding.py`.
"""
