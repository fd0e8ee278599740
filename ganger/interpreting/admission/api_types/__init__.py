"""Kubernetes' API types as models: the fields that a manifest may have.

Start with `structs.py`. The structs of each API group are in the module of its name.
"""
