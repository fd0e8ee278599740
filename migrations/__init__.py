"""The Alembic migrations of the store's tables. `versions/` has one file for each schema, in order."""
