"""Where the objects of a real cluster come from: API servers, saved files and audit logs.

Start with `reading/files.py` for `-f`, and with `api_server/opening.py` for `--context`.
"""
