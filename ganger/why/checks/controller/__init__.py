"""The checks of what a job's controller does with it.

`checks/registry.py` lists the checks of this stage in their order.
"""
