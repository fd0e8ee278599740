"""What would start a job: the search, the test of each remedy, its side effects and its commands.

Start with `proving.py`.
"""
