"""The account of one job: what it has wanted since when, from which its life follows.

The fold of a whole log keeps one for each job (`report/tracker.py`). A question about one job fills one with
the events that the index has for it (`logged_job.py`). So both tell the same life.
"""

from collections.abc import Sequence
from functools import partial
from typing import Final

import msgspec

from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.findings.stops import Stop
from ganger.interpreting.workloads.jobs.lasting_kinds import is_service
from ganger.interpreting.workloads.lives.demand import (
    DatedDemand,
    PartLife,
    demand_of,
    reported_ending,
    with_demand,
)
from ganger.interpreting.workloads.lives.ending import Ending, LifeState
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.lives.runs import ONE_POD_IS_ENOUGH, JobLife, job_life
from ganger.interpreting.workloads.lives.trees import GroupMinimum

_OLD_SERVICE_AGE_US: Final = 3600 * SECOND
"""If a log first sees a Pod of a service at such an age, the service's first Pods may have been replaced."""


class JobAccount[Part: PartLife](msgspec.Struct, array_like=True, gc=False):
    """What the objects of the job `subject` have said. `parts` are those that exist, by their subjects."""

    subject: str
    parts: dict[str, Part] = {}
    demands: tuple[DatedDemand, ...] = ()
    minimums: list[GroupMinimum] = []
    began: int = LATEST
    """Since when it has wanted Pods."""
    standing_since: int = LATEST
    """The creation of a service that is older than the log, or scaled to zero. That begins no wait."""
    deleted: Ending | None = None
    """Once its own object is deleted: how that object ended."""
    is_old_service: bool = False
    """Whether its first Pods may be older than the log. One Pod is then enough for its first start."""

    @property
    def has_begun(self) -> bool:
        return self.began != LATEST

    @property
    def created(self) -> int:
        return self.began if self.has_begun else self.standing_since

    @property
    def reported(self) -> Ending | None:
        """Return how the job's own object ended or was deleted. Its Pods can outlast that."""
        return self.deleted or reported_ending(self.parts.values())

    def note_creation(self, created: int, *, is_standing: bool = False) -> None:
        """Note a member. The job waits from the creation of its oldest member that is not standing."""
        if is_standing:
            self.standing_since = min(self.standing_since, created)
        else:
            self.began = min(self.began, created)

    def note_pod(self, pod: PodLife, seen_at: int) -> None:
        self.note_creation(pod.created)
        self.is_old_service |= pod.created < seen_at - _OLD_SERVICE_AGE_US and is_service(self.subject)

    def note_demand(self, at: int) -> None:
        """Note what the parts want after their changes of the time `at`."""
        self.demands = with_demand(self.demands, demand_of(self.parts.values(), at))

    def note_deletion(self, at: int) -> None:
        self.deleted = self.reported or Ending(at, LifeState.DELETED)

    def life_with(
        self,
        pods: Sequence[PodLife],
        stops: Sequence[Stop] = (),
        *,
        ran: int | None = None,
        started_by: int | None = None,
    ) -> JobLife:
        """Return the job's life, given its Pods. The other arguments are those of `job_life`."""
        life_for = partial(
            job_life, pods, stops=stops, created=self.created, minimums=self.minimums, reported=self.reported
        )
        if started_by is not None or not self.is_old_service:
            return life_for(self.demands, ran=ran, started_by=started_by)
        first = life_for(ONE_POD_IS_ENOUGH, ran=ran)
        return life_for(self.demands, started_by=first.started)._replace(bound=first.bound)
