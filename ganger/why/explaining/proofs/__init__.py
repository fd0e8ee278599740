"""Shows that a placement exists, or that none does."""
