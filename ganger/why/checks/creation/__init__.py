"""Whether the API server lets the Pods of a job be created.

`checks/registry.py` lists the checks of this stage in their order.
"""
