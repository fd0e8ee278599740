"""What the API server does with a new Pod: the rules of its admission plugins, on plain manifests.

Start with `defaults.py`.
"""
