"""The subcommands of `ganger`. Each module is one, with its function `command`, and `cli/main.py` lists them.

`following.py` has what `record` and `schedule` share.
"""
