"""The rules: events, the reducer, the queue, the cycle, admission, quota, and the readers of real objects.

It is pure: no IO, no clock, no randomness. Start with `log/events.py`, `state/reducer.py` and
`scheduling/cycle.py`.
"""
