"""Who may ask what: tokens, the rights of each route, and signing in. Start with `guard.py`."""
