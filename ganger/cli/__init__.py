"""The `ganger` command: it parses arguments, calls the other folders and prints. Start with `main.py`."""
