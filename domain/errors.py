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
    """A validation error of one manifest field, with the field's path and a message.

    `reason` is Kubernetes' cause type, such as `FieldValueInvalid`. Source: metav1.StatusCause.
    """

    reason: str
    message: str
    field: str
    detail: str = ""
    """The rule that an invalid value or a forbidden field breaks. `message` ends with it."""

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
    """Admission control rejects the object, for instance because no PriorityClass has its priority."""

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
    """The object fails validation. `causes` lists the field errors."""

    reason = "Invalid"


class Expired(Refused):
    """The requested position of the event log does not exist: it was compacted, or is in the future."""

    reason = "Expired"


class PositionConflict(GangerError):
    """An append to the event log was rejected, because the log has changed since the caller read it."""

    def __init__(self, stream: str, *, expected: int, head: int) -> None:
        super().__init__(f"cluster {stream!r} is at position {head}, not at {expected}")
        self.expected = expected
        self.head = head


class CorruptLog(GangerError):
    """The event log is inconsistent: it has a broken hash chain, a gap, or an impossible event."""

    def __init__(self, message: str, *, position: int | None = None) -> None:
        super().__init__(message if position is None else f"position {position}: {message}")
        self.fault = message
        self.position = position


class MissingStart(CorruptLog):
    """Events that begin after position 1 were folded into an empty State. The log may be intact."""


class PluginError(GangerError):
    """An enabled third-party filter plugin is not installed, cannot be loaded, or has failed."""


class Unfoldable(GangerError):
    """A request's events cannot be applied to the state, so none was stored. This is a bug in ganger.

    `index` is the position of the failing event in its batch.
    """

    def __init__(self, message: str, index: int) -> None:
        super().__init__(message)
        self.index = index


def drop_tracebacks(error: BaseException) -> None:
    """Let go of the frames of an error and of its causes, and so of all that their variables hold.

    An error that was kept in a variable or a Future is in a reference cycle with them. They would stay in
    memory until the garbage collector next runs, which depends on the number of objects, not on their size.
    """
    seen: list[BaseException] = []
    pending: list[BaseException | None] = [error]
    while pending:
        if (each := pending.pop()) is not None and each not in seen:
            seen.append(each)
            each.__traceback__ = None
            pending += (each.__cause__, each.__context__)
