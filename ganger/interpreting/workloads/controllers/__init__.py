"""The objects that other systems would make for a job which is submitted.

`kueue.py` and `gangs.py` make one kind each.
"""
