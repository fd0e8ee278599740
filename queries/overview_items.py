"""The answer of `why` without a name."""

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.explaining.explanation import LogMoment, ObjectRef
from ganger.domain.findings.shown import JobCounts, ShownFinding


class UnstartedJob(msgspec.Struct, frozen=True, kw_only=True):
    """A job that has not started, with these fields of `why`. `started` is None if ganger cannot tell.

    A gang or a Pod that nothing owns is a job, too.
    """

    job: JobCounts
    started: bool | None
    findings: tuple[ShownFinding, ...]
    object: ObjectRef

    @property
    def code(self) -> str:
        """The code of its headline."""
        return self.findings[0].code


class UnstartedJobs(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The jobs of `namespace` that have not started, or those of all if that is None.

    `items` are grouped by the code of their first finding, the largest group first. `lacks` has a sentence
    for each reason why the list may not be whole. `not_watched` is as for `why`.
    """

    at: LogMoment
    namespace: str | None
    items: tuple[UnstartedJob, ...]
    lacks: tuple[str, ...] = ()
    not_watched: tuple[str, ...] | UnsetType = UNSET
