"""Replaces the names in a log by pseudonyms. Start with `redaction.py`."""
