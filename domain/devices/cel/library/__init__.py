"""The functions of CEL and of Kubernetes, by subject. Each module has a table of signatures.

`registry.py` lists the modules.
"""
