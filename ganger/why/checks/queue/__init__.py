"""Whether a queue of Kueue, Volcano or KAI lets a job go on.

`../registry.py` lists the checks of this stage in their order.
"""
