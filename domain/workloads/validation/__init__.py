"""What an API server refuses of the manifest of a job: its fields, its templates, and changes of it.

Start with `manifest_faults.py`.
"""
