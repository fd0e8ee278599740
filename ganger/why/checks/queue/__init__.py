"""The checks of whether a queue of Kueue, Volcano or KAI admits a job.

`checks/registry.py` lists the checks of this stage in their order.
"""
