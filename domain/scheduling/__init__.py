"""The scheduling cycle: gangs, trees of groups, topology domains, preemption, diagnosis.

Start with `cycle.py`.
"""
