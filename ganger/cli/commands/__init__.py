"""The subcommands of `ganger`, which `cli/root_command.py` lists. Each is a module with a `command`.

`following.py` has what `record` and `schedule` share.
"""
