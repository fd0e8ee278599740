"""A stop of a job as a reader gets it, in the JSON of `why` and of a story."""

from ganger.interpreting.describing.figures.base import ExplanationPart
from ganger.interpreting.findings.shown import ShownQuote
from ganger.interpreting.findings.stops import StopCause


class ShownStop(ExplanationPart, frozen=True, kw_only=True):
    """One stop of a job. If the end of one member has brought down its gang, that is one stop."""

    time: str
    """When the job was stopped, in RFC 3339."""
    cause: StopCause
    """Why the job was stopped."""
    by: str | None = None
    """The program that stopped the job. None if it is not known."""
    preemptor: str | None = None
    """The subject of the job that got the capacity, or None. Names that the reader may not see are masked."""
    pod: str | None = None
    """The name of the first Pod that ended. None if it is not known."""
    node: str | None = None
    """The node of that Pod. None if it is not known."""
    ran_seconds: int | None = None
    """How long the job had run since its last start, in seconds. None if that is not known."""
    text: str
    """The words that follow the job's name, such as `was preempted by Job hot after 40m`."""
    said: ShownQuote | None = None
    """What the program said. None if it said nothing, or if the reader may not see the preemptor."""
