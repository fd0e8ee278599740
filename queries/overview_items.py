"""The answer of `why` without a name."""

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.explaining.figures import LogMoment, ObjectRef
from ganger.domain.findings.shown import JobCounts, ShownFinding
from ganger.domain.kube.wording import number_of


class UnstartedJob(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """A job that has not started, with these fields of `why`. `started` is None if ganger cannot tell.

    A gang or a Pod that nothing owns is a job, too. It asks for `gpus`. `waiting_since` is None if its
    objects do not show it. An older server gives neither.
    """

    job: JobCounts
    started: bool | None
    findings: tuple[ShownFinding, ...]
    object: ObjectRef
    gpus: int | None = None
    waiting_since: str | None = None

    @property
    def code(self) -> str:
        """The code of its headline."""
        return self.findings[0].code


class UnstartedJobs(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    """The jobs of `namespace` that have not started, or those of all if that is None.

    `items` are grouped by the code of their first finding, the largest group first. `lacks` has a sentence
    for each reason why the list may not be whole. `not_watched` is as for `why`. Unless it
    `has_read_pods`, an empty list does not show that no job waits.
    """

    at: LogMoment
    namespace: str | None
    items: tuple[UnstartedJob, ...]
    lacks: tuple[str, ...] = ()
    has_read_pods: bool = True
    not_watched: tuple[str, ...] | UnsetType = UNSET

    @property
    def verb(self) -> str:
        """What stands between the number of `items` and `started`."""
        if all(each.started is None for each in self.items):
            return "may not have"
        return number_of(len(self.items), "has not", "have not")
