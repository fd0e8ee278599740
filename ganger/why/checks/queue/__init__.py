"""Whether a queue of Kueue, Volcano or KAI lets a job go on.

`checks/registry.py` lists the checks of this stage in their order.
"""
