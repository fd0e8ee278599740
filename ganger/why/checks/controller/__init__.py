"""What the controller of a job does with it.

`checks/registry.py` lists the checks of this stage in their order.
"""
