"""The errors of a question that cannot be answered as it was asked."""

import errno

from ganger.domain.errors import GangerError


class CannotDo(GangerError):
    """A command cannot be carried out; the text has the reason and what to do."""


class WrongUse(GangerError):
    """A usage error: an argument has the wrong form. The command adds where its help is."""


class InvalidOption(WrongUse):
    """The value of an option, such as `--at`, is not valid."""

    def __init__(self, option: str, problem: str) -> None:
        super().__init__(f"invalid value for {option}: {problem}")
        self.option = option
        self.problem = problem


def format_os_error(error: OSError) -> str:
    text = f"the disk is full ({error.strerror})" if error.errno == errno.ENOSPC else error.strerror or error
    return f"{f'{error.filename}: ' if error.filename else ''}{text}"
