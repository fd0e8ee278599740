"""Why Kueue does not admit a job, by the model of its quota, and what would change that.

`checks/registry.py` lists these checks in their order. Start with `limits.py`.
"""
