"""The routes of the API. Each module is one group of routes, and `api/app.py` lists them."""
