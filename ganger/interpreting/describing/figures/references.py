"""How an answer refers to what it is about: an object, or a moment of the log."""

from ganger.interpreting.describing.figures.base import ExplanationPart


def format_subject(subject: str) -> str:
    """Format `Kind/namespace/name` for display: `PodGroup default/trainer`."""
    return subject.replace("/", " ", 1)


class ObjectRef(ExplanationPart, frozen=True, kw_only=True):
    """The explained object."""

    kind: str
    """The kind of the object, such as `PodGroup`."""
    namespace: str | None
    """The namespace of the object, or None for a cluster-wide kind."""
    name: str
    """The name of the object."""
    uid: str
    """The uid of the object."""

    @property
    def subject(self) -> str:
        """`Kind/namespace/name`, or `Kind/name` for a cluster-wide kind."""
        return "/".join(filter(None, (self.kind, self.namespace, self.name)))

    @property
    def title(self) -> str:
        """The name for people: `PodGroup default/trainer`."""
        return format_subject(self.subject)


class LogMoment(ExplanationPart, frozen=True, kw_only=True):
    """A position of the log and a time."""

    position: int
    """The position of the last event that counts."""
    time: str
    """The time, in RFC 3339."""
