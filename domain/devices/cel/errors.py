"""The errors of a selector, with Kubernetes' texts."""

from ganger.domain.errors import GangerError

NO_OVERLOAD = "no such overload"
_MAX_FAULTS = 10
"""The most faults in one error. Each repeats its line, which can have 10 KiB."""


class SelectorCompileError(GangerError):
    """The expression is not a valid selector. The text can have several lines, as in Kubernetes."""


class SelectorRuntimeError(GangerError):
    """The evaluation of a selector failed for one device."""


def compilation_error(text: str, *faults: tuple[int, str]) -> SelectorCompileError:
    """Build one compile error from (offset, message) pairs, showing the source line of each."""
    shown = sorted(faults[:_MAX_FAULTS], key=lambda fault: fault[0])
    return SelectorCompileError(
        "compilation failed: " + "\n".join(_format_fault(text, *fault) for fault in shown)
    )


def _format_fault(text: str, offset: int, message: str) -> str:
    before = text[:offset].split("\n")
    row, column = len(before), len(before[-1])
    line = text.split("\n")[row - 1].replace("\t", " ")
    return f"ERROR: <input>:{row}:{column + 1}: {message}\n | {line}\n | {'.' * column}^"
