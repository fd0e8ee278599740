"""The state of a cluster after its events: objects, groups, queue, and the reducer that updates them.

Start with `state.py`, then `reducer.py`.
"""
