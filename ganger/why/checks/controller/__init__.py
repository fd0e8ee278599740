"""What the controller of a job does with it.

`../registry.py` lists the checks of this stage in their order.
"""
