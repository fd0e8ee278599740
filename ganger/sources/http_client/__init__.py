"""HTTP for the clients of API servers and of `ganger serve`. Importing `transport` imports urllib3.

Start with `transport.py`.
"""
