"""What a user can do about a cause, where no test on a copy of the cluster can show it.

Start with `adding.py`.
"""
