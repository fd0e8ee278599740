"""Errors of the command line."""

import click

from ganger.domain.errors import GangerError


class FromServer(GangerError):
    """An error response from a server, worded as kubectl does; `reason` is its `Status.reason`."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(f"Error from server ({reason}): {message}")
        self.reason = reason
        self.message = message


def format_usage_error(error: click.ClickException) -> str:
    """Return a usage error's message as ganger writes its own: lower case first, no final full stop."""
    message = error.format_message()
    return message[:1].lower() + message[1:].removesuffix(".")
