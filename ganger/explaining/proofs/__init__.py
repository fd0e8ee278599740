"""Shows that a placement exists, or that none does. Start with `feasibility.py`."""
