"""Logs that leave or enter a store: windows, pseudonyms, pruning, validation."""
