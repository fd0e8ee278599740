"""The errors of ganger. Their texts are for people, their attributes for programs.

Two families. A `Refused` is the API server's answer to a request it does not take; `reason` is
the reason of a Kubernetes `Status`, which decides the HTTP code at the edge. The others are a
caller's mistake about the log, or a log that cannot be true.
"""

from collections.abc import Sequence
from dataclasses import dataclass


class GangerError(Exception):
    """The base of all errors that ganger raises. The text is one line that a person can act on."""


@dataclass(frozen=True)
class FieldError:
    """One fault of a manifest: `field` is its path, `message` the text behind the path.

    `reason` is Kubernetes' cause type, such as `FieldValueInvalid`. Source: metav1.StatusCause.
    """

    reason: str
    message: str
    field: str

    def __str__(self) -> str:
        return f"{self.field}: {self.message}"


class Refused(GangerError):
    """An API request is rejected, as with a Kubernetes Status; nothing of its batch is stored.

    `kind` is the value of `details.kind`: the kind for Invalid, else the resource (`podgroups`).
    """

    reason = "Unknown"

    def __init__(
        self,
        message: str,
        *,
        name: str = "",
        group: str = "",
        kind: str = "",
        causes: Sequence[FieldError] = (),
    ) -> None:
        super().__init__(message)
        self.message = message
        self.name = name
        self.group = group
        self.kind = kind
        self.causes = tuple(causes)


class BadRequest(Refused):
    """The body cannot be decoded as the object it claims to be."""

    reason = "BadRequest"


class Forbidden(Refused):
    """Admission refuses the object, for instance for a priority that no class gives."""

    reason = "Forbidden"


class NotFound(Refused):
    """There is no object of this kind and name."""

    reason = "NotFound"


class AlreadyExists(Refused):
    """An object of this kind and name is there already."""

    reason = "AlreadyExists"


class Conflict(Refused):
    """The object has changed since the caller read it."""

    reason = "Conflict"


class Invalid(Refused):
    """The object breaks a rule; `causes` has every fault."""

    reason = "Invalid"


class Expired(Refused):
    """The position asked for is not in the log: compacted, or in the future."""

    reason = "Expired"


class PositionConflict(GangerError):
    """The log has moved on since the caller looked; nothing was appended."""

    def __init__(self, stream: str, *, expected: int, head: int) -> None:
        super().__init__(f"cluster {stream!r} is at position {head}, not at {expected}")
        self.stream = stream
        self.expected = expected
        self.head = head


class CorruptLog(GangerError):
    """The log is inconsistent: it has a broken chain, a gap, or an event that cannot happen there."""

    def __init__(self, message: str, *, position: int | None = None) -> None:
        super().__init__(message if position is None else f"position {position}: {message}")
        self.position = position


class PluginError(GangerError):
    """A filter of another package is enabled, and it is not installed, cannot be loaded, or has failed."""


class Unfoldable(GangerError):
    """A request's events would make the log unreadable, a defect of ganger; nothing was appended.

    `index` is that of the event in its batch.
    """

    def __init__(self, message: str, index: int) -> None:
        super().__init__(message)
        self.index = index
