"""`ganger replay`: makes the decisions of a log again, and compares them with the logged decisions.

Start with `replay.py`.
"""
