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
    `has_read_pods`, an empty list does not show that no job waits. `not_looked_at` is a sentence about the
    kinds of job that were not read; it is empty without Pods, and in a cluster that ganger simulates.
    It `is_restricted` if the API server refused to list the Pods of all namespaces.
    """

    at: LogMoment
    namespace: str | None
    items: tuple[UnstartedJob, ...]
    lacks: tuple[str, ...] = ()
    has_read_pods: bool = True
    not_watched: tuple[str, ...] | UnsetType = UNSET
    not_looked_at: str = ""
    is_restricted: bool = False

    @property
    def is_whole(self) -> bool:
        return self.has_read_pods and not self.lacks and not self.not_watched

    @property
    def if_empty(self) -> str:
        """What the terminal and the page say if there are no `items`."""
        where = "" if self.namespace is None else f" in namespace {self.namespace}"
        if not self.has_read_pods:
            return f"Cannot tell whether a job{where} waits: no Pod was read."
        return f"No job{where} {'waits to start' if self.is_whole else 'is known to wait'}."

    @property
    def verb(self) -> str:
        """What stands between the number of `items` and `started`."""
        if all(each.started is None for each in self.items):
            return "may not have"
        return number_of(len(self.items), "has not", "have not")
