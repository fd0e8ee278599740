"""`ganger why`: why a job has not started, and what would start it. Start with `question.py`.

A question goes down to a Case, and its answer comes up. A server caches remedies in `help_cache.py`.
"""
