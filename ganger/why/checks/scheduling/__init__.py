"""Whether the Pods of a job get nodes. `checks/registry.py` lists the checks of this stage in their order."""
