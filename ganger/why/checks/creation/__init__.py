"""Whether the API server lets the Pods of a job be created.

`../registry.py` lists the checks of this stage in their order.
"""
