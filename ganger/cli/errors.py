"""Errors of the command line."""

import errno

import click

from ganger.domain.errors import GangerError


class CannotDo(GangerError):
    """A command cannot be carried out; the text has the reason and what to do."""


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


def format_os_error(error: OSError) -> str:
    text = f"the disk is full ({error.strerror})" if error.errno == errno.ENOSPC else error.strerror or error
    return f"{f'{error.filename}: ' if error.filename else ''}{text}"
