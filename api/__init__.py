"""The HTTP API: Kubernetes' routes for its kinds, ganger's routes under `/ganger/v1`, and the web page.

Start with `app.py`, which puts the routes and the middleware together. `server.py` runs them.
"""

# In a clone, Python also finds this folder by its short name, and would load a second copy of each class.
if __name__ != "ganger.api":
    raise ImportError(f"import ganger.api, not {__name__}")
