"""What Pods wait for between the choice of their nodes and their binding.

`../registry.py` lists the checks of this stage in their order.
"""
