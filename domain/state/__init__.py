"""The state of a cluster after its events: its objects, and the indexes that the reducer keeps up to date.

Start with `state.py`.
"""
