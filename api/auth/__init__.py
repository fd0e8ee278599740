"""Authentication and authorization: tokens, each route's rights, signing in. Start with `guard.py`."""
