"""The web page: the jobs, the nodes, the decisions, and why an object has not started.

The server renders it, so that every view has a link and can be tested as text. Start with `routes.py`.
"""
