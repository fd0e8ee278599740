"""The stops of a job: the signs that objects have of them, and the rule that merges these signs.

Start with `signs.py`.
"""
