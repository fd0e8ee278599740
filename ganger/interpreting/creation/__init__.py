"""The API server's admission plugins for a new Pod, applied to plain manifests.

Start with `defaults.py`.
"""
