"""Finds the version of an observed cluster, and reads what only some versions have."""
