"""The Alembic migrations of the store's tables. `versions/` has one file for each schema, in order."""

# In a clone, Python also finds this folder by its short name, and would load a second copy of each class.
if __name__ != "ganger.migrations":
    raise ImportError(f"import ganger.migrations, not {__name__}")
