"""Validates a submitted job by the rules of its operator: the CRD, the webhook and the controller.

Start with `registry.py`.
"""
