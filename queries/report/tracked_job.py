"""A job whose row can still change.

Its Pods are counted as they change, so that an event costs the same in a job of any size. What follows from
the counts is decided in `settle`, once for all events with the same time. The times of the row are those of
the Pods and parts, and not that of `settle`. So a list gives the same row as a watch, as far as it can.
"""

from bisect import bisect_right
from copy import copy
from typing import Final

import msgspec

from ganger.domain.kube.times import LATEST, SECOND
from ganger.live.jobs.readers.batch import BatchJobReader
from ganger.queries.report.parts import GATED, ON_NODE, PENDING, STAGES, SUCCEEDED, Part, PodLife
from ganger.queries.report.rows import JobRow, Period

_JOB: Final = BatchJobReader.declared.name
_TOGETHER_US: Final = 60 * SECOND
"""Pods that are preempted within this time count as one preemption, unless they were bound after it."""


class TrackedJob(msgspec.Struct, array_like=True, gc=False):
    """`pods` and `parts` are those that exist, by subject. `uid` is empty if only labels name the job.

    `counts` and `gpus_by` are by stage; `placed` and `ran` count the Pods with these times. `changed` is the
    latest time of a change. It `wants` so many GPUs since `wants_since`. `undated` are Pods that had ended
    when they were first seen. It `is_old_service` if its first Pods may be gone since before the log began.
    `awaited` are Pods that own a member and were not seen yet.
    """

    id: str
    subject: str
    uid: str
    pods: dict[str, PodLife] = {}
    parts: dict[str, Part] = {}
    counts: list[int] = msgspec.field(default_factory=lambda: [0] * len(STAGES))
    gpus_by: list[int] = msgspec.field(default_factory=lambda: [0] * len(STAGES))
    placed: int = 0
    ran: int = 0
    changed: int = 0
    gpus: int = 0
    queue: str = ""
    local_queue: str = ""
    born: int = 0
    created: int | None = None
    was_held: bool = False
    admitted: int | None = None
    bound: int | None = None
    started: int | None = None
    ended: int | None = None
    awaited: tuple[str, ...] = ()
    is_deleted: bool = False
    is_old_service: bool = False
    wants: int = 0
    wants_since: int | None = None
    undated: tuple[Period, ...] = ()
    preempted: list[int] = []
    allocated: list[Period] = []
    lost: list[Period] = []
    waiting: list[Period] = []
    needs: int = 1

    def count(self, pod: PodLife, sign: int) -> None:
        """Add `pod` to the counts, or with -1 take it out before it changes."""
        self.counts[pod.stage] += sign
        self.gpus_by[pod.stage] += sign * pod.gpus
        if pod.bound is not None:
            self.placed += sign
            if pod.started is not None:
                self.ran += sign

    def begin_by(self, created: int) -> None:
        """Something of it that begins a wait was created at this time."""
        if self.created is None or created < self.created:
            self.created = created

    def release(self, pod: PodLife, bound: int, at: int) -> None:
        """`pod` has left the node that it had since `bound`."""
        pod.released = at = self.ended_by(pod, at) if pod.stage > ON_NODE else at
        if pod.gpus and bound < at:
            _extend(self.allocated, Period(bound, at, pod.gpus))
        if pod.preempted is not None:
            self.note_loss(pod, bound, pod.preempted)

    def ended_by(self, pod: PodLife, at: int) -> int:
        """A log does not keep when a Pod ended. It had at `at`, and before the Job that owns it did."""
        namespace = self.subject.split("/")[1]
        for kind, name, uid in pod.maker.owners:
            part = self.parts.get(f"{kind}/{namespace}/{name}") if kind == _JOB else None
            if part is not None and part.ended is not None and part.maker.owners[0].uid == uid:
                return min(at, part.ended)
        return at

    def correct_ends(self) -> None:
        """The log has learnt late that a Job ended, and maybe as late that its Pods did."""
        for pod in self.pods.values():
            bound, seen = pod.bound, pod.released
            if bound is None or seen is None or (end := self.ended_by(pod, seen)) == seen:
                continue
            pod.released = end
            for periods in (self.allocated, self.lost) if pod.preempted else (self.allocated,):
                _shorten(periods, Period(bound, seen, pod.gpus), end)

    def note_loss(self, pod: PodLife, bound: int, preempted: int) -> None:
        """`pod` has ended as a victim."""
        self._note_victim(preempted, bound)
        if pod.gpus and pod.released is not None and bound < pod.released:
            _extend(self.lost, Period(bound, pod.released, pod.gpus))

    def _note_victim(self, at: int, bound: int) -> None:
        if not any(bound <= each and abs(at - each) < _TOGETHER_US for each in self.preempted[-3:]):
            self.preempted.append(at)

    def preempt(self, at: int, group: str) -> None:
        """A queue has taken back what it gave to `group`."""
        self.preempted.append(at)
        for pod in self.pods.values():
            if pod.stage == ON_NODE and pod.group in (group, None) and (pod.bound or 0) <= at:
                pod.preempted = at

    @property
    def active(self) -> int:
        """How many of its Pods wait or are on nodes."""
        return sum(self.counts[:SUCCEEDED])

    def settle(self) -> None:
        """Draw the conclusions from the changes so far."""
        top, wanted, needs, gpus, admitted = None, 0, 0, 0, 0
        groups, gang, gang_gpus = 0, 0, 0
        is_queued, is_suspended, is_inactive = self.counts[GATED] > 0, False, False
        # 1. What its parts say. Only the highest ones that want Pods count, as they include those below.
        for part in self.parts.values():
            top = part if part.is_top else top
            self.queue, self.local_queue = part.queue or self.queue, part.local_queue or self.local_queue
            admitted = max(admitted, part.admitted)
            if part.ended is not None and self.started is not None:
                continue
            if part.is_group:
                groups, gang, gang_gpus = groups + bool(part.needs), gang + part.needs, gang_gpus + part.gpus
                is_queued, is_inactive = is_queued or part.holds, is_inactive or part.is_inactive
            elif part.ended is None:
                is_suspended = is_suspended or part.holds
                wanted, gpus = wanted + part.pods, gpus + part.gpus
        if top is not None and top.pods:
            wanted, needs, gpus = top.pods, top.needs, top.gpus
        gpus = gpus or gang_gpus
        is_held = is_queued or is_suspended
        is_paused = is_inactive or (is_suspended and not self.local_queue)
        pending = self.gpus_by[GATED] + self.gpus_by[PENDING]
        present = pending + self.gpus_by[ON_NODE]

        # 2. The steps of its wait.
        had_nodes = self.bound is not None
        if self.started is None:
            self.was_held |= is_held and not had_nodes
            if self.admitted is None and not is_held and (admitted or self.was_held):
                self.admitted = admitted or self.changed
            self.gpus = max(gpus, present) or self.gpus or sum(self.gpus_by)
            if groups and (not wanted or (groups == 1 and 1 < gang < wanted)):
                wanted = gang
            self._note_start(needs or wanted)
        elif not gpus:
            self.gpus = max(self.gpus, present)
        self._note_end(top, is_held)
        if self.undated:
            self._date_ended_pods()

        # 3. What it waits for. Once it has started, only a queue keeps its controller from making Pods.
        if self.bound is None or is_held:
            pending += max(0, gpus - present - self.gpus_by[SUCCEEDED])
        self._note_demand(pending, had_nodes=had_nodes, is_paused=is_paused)

    def _note_demand(self, gpus: int, *, had_nodes: bool, is_paused: bool) -> None:
        """If the log saw it late, it has wanted all its GPUs from its creation until it had nodes."""
        if self.wants_since is None:
            self.wants, self.wants_since = 0 if is_paused else self.gpus, 0
        if self.bound is not None and not had_nodes:
            self._want(0, self.bound)
        is_over = is_paused or self.is_deleted or self.ended is not None
        self._want(0 if is_over else gpus, self.ended or self.changed)

    def _note_start(self, told: int) -> None:
        """It needs as many Pods as its parts have `told`, else all that it has.

        Pods that fail or leave count only while no other waits, since that may be their successor.
        """
        needed = 1 if self.is_old_service else told or self.active or 1
        if self.bound is None:  # it needs no fewer because it is being deleted
            self.needs = needed if told or self.placed else max(needed, self.needs)
        if (self.placed if self.bound is None else self.ran) < needed:
            return
        waits = self.counts[GATED] + self.counts[PENDING]
        pods = [pod for pod in self.pods.values() if not (waits and pod.is_leaving and needed > 1)]
        bound = sorted(pod.bound for pod in pods if pod.bound is not None)
        started = sorted(pod.started for pod in pods if pod.started is not None)
        if self.bound is None and len(bound) >= needed:
            self.bound = bound[needed - 1]
        if self.bound is not None and len(started) >= needed:
            self.started = started[needed - 1]

    def _note_end(self, top: Part | None, is_held: bool) -> None:
        """A job without an object that tells has ended while it has no Pods left, and may go on later."""
        if self.active:
            self.ended = None
        elif top is not None and top.ended is not None:
            self.ended = top.ended
        elif top is not None and not top.is_group:
            self.ended = None
        elif self.is_deleted or not self.parts or (self.bound is not None and not is_held):
            self.ended = self.ended or self.changed
        else:
            self.ended = None

    def _date_ended_pods(self) -> None:
        """A Pod has ended before a successor was made, and at the latest with its Job or its job."""
        made = sorted(pod.created for pod in self.pods.values())
        for period in sorted(self.undated, key=lambda each: each.begin):
            index = bisect_right(made, period.begin)
            has_successor = index < len(made) and made[index] < (period.end or LATEST)
            end = made.pop(index) if has_successor else period.end or self.ended
            if end is not None and end > period.begin:
                _extend(self.allocated, Period(period.begin, end, period.gpus))
        self.undated = ()

    def _want(self, gpus: int, at: int) -> None:
        if gpus != self.wants:
            since = self.wants_since or 0
            if self.wants and since < at:
                self.waiting.append(Period(since, at, self.wants))
            self.wants, self.wants_since = gpus, max(since, at)

    def unsettled_copy(self) -> "TrackedJob":
        """A copy that `settle` and `row` may change."""
        other = copy(self)
        other.preempted, other.allocated = [*self.preempted], [*self.allocated]
        other.waiting = [*self.waiting]
        return other

    def row(self, queue: str) -> JobRow:
        """Its row, once it is settled. It adds what is still open to its own lists."""
        created = self.born if self.created is None else self.created
        bound, started = self.bound, self.started
        on_nodes = (pod for pod in self.pods.values() if pod.stage == ON_NODE)
        for pod in on_nodes if self.counts[ON_NODE] else ():
            if pod.preempted is not None:
                self._note_victim(pod.preempted, pod.bound or 0)
            if pod.gpus:
                _extend(self.allocated, Period(pod.bound or 0, None, pod.gpus))
        if self.wants:
            self.waiting.append(Period(self.wants_since or 0, None, self.wants))
        until = None
        if started is None:  # it has wanted nothing yet, or has run although the log lacks enough of its Pods
            tops = [part for part in self.parts.values() if part.is_top]
            ran = [top.ran for top in tops if top.ran is not None]
            if ran or (self.created is None and not any(top.pods for top in tops)):
                seen = [pod.started for pod in self.pods.values() if pod.started is not None]
                until = started = max(created, self.admitted or 0, min(seen or ran or [0]))
        admitted = self.admitted or (None if self.was_held else created)
        if started is not None:
            started = max(started, created)
            bound = started if bound is None else min(bound, started)
        if bound is not None:
            bound = max(bound, created)
            admitted = bound if admitted is None else min(admitted, bound)
        admitted = None if admitted is None else max(admitted, created)
        ended = None if self.ended is None else max(self.ended, started or bound or admitted or created)
        waiting = (
            Period(
                max(each.begin, created),
                each.end if until is None else min(each.end or until, until),
                each.gpus,
            )
            for each in self.waiting
        )
        kind, namespace, name = self.subject.split("/", 2)
        return JobRow(
            *(self.id, kind, namespace, name, queue, self.gpus, created, admitted, bound, started, ended),
            preempted=tuple(sorted(self.preempted)),
            allocated=tuple(self.allocated),
            lost=tuple(self.lost),
            waiting=tuple(each for each in waiting if each.end is None or each.begin < each.end),
            needs=self.needs,
        )


def _extend(periods: list[Period], new: Period) -> None:
    """The Pods of a gang often have the same period, and then share one."""
    if periods and (last := periods[-1]).begin == new.begin and last.end == new.end:
        periods[-1] = Period(new.begin, new.end, last.gpus + new.gpus)
    else:
        periods.append(new)


def _shorten(periods: list[Period], old: Period, end: int) -> None:
    """Let `old`, which may share one of `periods` with other Pods, last only until `end`."""
    for index, each in enumerate(periods):
        if (each.begin, each.end) == (old.begin, old.end):
            both = Period(old.begin, old.end, each.gpus - old.gpus), Period(old.begin, end, old.gpus)
            periods[index : index + 1] = [one for one in both if one.gpus and one.begin < (one.end or 0)]
            return
