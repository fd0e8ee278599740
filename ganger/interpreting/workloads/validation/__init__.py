"""Validates the manifest of a job as an API server does: its fields, its templates, and updates.

Start with `manifest_faults.py`.
"""
