"""Copies of a cluster in memory, on which changes and decisions are tried."""
