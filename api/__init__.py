"""The HTTP API: Kubernetes' routes for its kinds, ganger's routes under `/ganger/v1`, and the web page.

Start with `app.py`, which puts the routes and the middleware together. `server.py` runs them.
"""
