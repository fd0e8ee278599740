"""`ganger replay` and `ganger log`: makes the decisions of a log again, and exports, imports and prunes logs.

Start with `replay.py`.
"""
