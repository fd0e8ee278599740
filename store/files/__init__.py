"""Logs and whole stores as files: export, import, backup. Start with `archive.py`."""
