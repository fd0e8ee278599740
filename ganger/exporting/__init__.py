"""Logs that leave or enter a store: windows, pseudonyms, pruning, validation. Start with `log_window.py`."""
