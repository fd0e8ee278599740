"""Hides the names of a namespace from users without the right to see it. Start with `answers.py`."""
