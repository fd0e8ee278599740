"""The web page: the jobs, the nodes, the decisions, and why an object has not started.

Rendered on the server, without scripts, so that every view has a link and can be tested as text.
"""
