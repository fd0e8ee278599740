"""The checks of Pods between the choice of their nodes and their binding.

`checks/registry.py` lists the checks of this stage in their order.
"""
