"""Finds changes that would start a waiting object. Each is tested on a fork before it is shown.

Start with `would_help.py`, which lists the searches.
"""
