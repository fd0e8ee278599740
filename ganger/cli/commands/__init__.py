"""The subcommands of `ganger`: one module for each, with its function `command`."""
