"""The Workloads with which Kueue would do something else after a change, and whether their Pods then fit.

In the changed fork, evicted Workloads lose their Pods at once, and admitted ones get theirs. What Kueue would
do in both forks is done in neither.
"""

from collections.abc import Iterator, Mapping, Sequence

from ganger.domain.errors import BadRequest
from ganger.domain.findings.phrase import Ref
from ganger.domain.log.envelope import USER
from ganger.domain.log.events import PodDeleted
from ganger.domain.state.objects import POD_GROUP, Pod
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.reader import PodRole
from ganger.domain.workloads.queues.kueue.reading import has_queues, kueue_reading
from ganger.domain.workloads.read_kinds.kueue import KUEUE_GROUP
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import WhatIfPart
from ganger.whatif.kueue_turns import case_in, holds_quota, kueue_turns
from ganger.whatif.submissions import QueueAnswer, Submission, jobs_among, submitted
from ganger.worker.batch import RequestOutcome


class WorkloadOutcome(WhatIfPart, frozen=True, kw_only=True):
    """A Workload of Kueue with the change; `workload` is `namespace/name`, and `job` its owner.

    `reserved` says whether it has quota, and `fits` whether its Pods then get nodes. Each is None if ganger
    cannot tell, and `because` says why, or why they do not fit. `flavors` and `counts` are by pod set.
    `victims` has Kueue's reason for each Workload that it preempts, and `evicted` that for its own eviction.
    """

    workload: str
    job: str | None
    reserved: bool | None
    cluster_queue: str | None = None
    flavors: Mapping[str, Mapping[str, str]] = {}
    counts: Mapping[str, int] = {}
    victims: Mapping[str, str] = {}
    evicted: str | None = None
    preempted_by: str | None = None
    fits: bool | None = None
    because: str = ""


class Admissions:
    """Kueue in two forks, right after the `outcomes` of a change. Raises BadRequest for an invalid object."""

    def __init__(self, without: Fork, changed: Fork, outcomes: Sequence[RequestOutcome]) -> None:
        self._without, self._changed = without, changed
        touched = {(each.kind.name, each.key) for each in outcomes if each.kind.group == KUEUE_GROUP}
        for fault in kueue_reading(changed.state).faults:
            if fault.cause == "notModelled" and (fault.kind, fault.name) in touched:
                raise BadRequest(f'{fault.kind} "{fault.name}" is invalid: {fault.field}: {fault.value}')
        edited = self._written = jobs_among(outcomes)
        before, turns = kueue_turns(without), kueue_turns(changed, edited)
        self._turns, self._stored = turns, kueue_reading(changed.state).stored
        # Cycles that stop early in both forks do not show that a change has no effect.
        may_differ = touched or (turns.is_cut_off and turns.objects.workloads != before.objects.workloads)
        self._differing = {
            key: None
            for key in (*turns.admitted, *turns.objects.workloads)
            if turns.decision(key) != before.decision(key)
            or (may_differ and key in turns.unknown)
            or turns.jobs.get(key) in edited
        }
        self._submissions: dict[str, Submission] = {}

    @staticmethod
    def apply_to(changed: Fork, outcomes: Sequence[RequestOutcome]) -> bool:
        """Whether there is anything for Kueue to decide."""
        return has_queues(changed.state) or any(each.kind.group == KUEUE_GROUP for each in outcomes)

    def act(self) -> dict[Ref, Submission | None]:
        """Evict and admit. Returns the jobs on which no controller may act; None for those not looked at."""
        turns, fork = self._turns, self._changed
        pods = [pod for key in self._differing if key in turns.evicted for pod in _pods_of(fork.state, key)]
        if gone := [PodDeleted(key=pod.key, uid=pod.uid, group=pod.group, node=pod.node) for pod in pods]:
            fork.cluster.append(gone, actor=USER)
        held = {key for key, each in turns.objects.workloads.items() if holds_quota(each)} - {*turns.evicted}
        for key in self._differing:
            if (ref := self._ref(key)) is not None and (key in turns.admitted or key not in turns.evicted):
                answer = self._answer(key, is_held=key in held)
                self._submissions[key] = submitted(
                    self._without, fork, ref, answer, written=self._written.get(ref)
                )
        settled = (key for key in turns.jobs if key not in held or key in self._submissions)
        return {turns.jobs[key]: self._submissions.get(key) for key in settled}

    def judged(self) -> set[str]:
        """The groups of the Workloads with which Kueue does something else."""
        return {f"{POD_GROUP}/{key}" for key in self._differing}

    def waiting(self) -> Iterator[Ref]:
        """The jobs that get no quota with the change, as without it."""
        turns = self._turns
        for key, each in sorted(turns.objects.workloads.items()):
            is_out = each.finished or each.reservation or key in turns.admitted or key in self._differing
            if not is_out and (ref := self._ref(key)) is not None:
                yield ref

    def outcomes(self) -> Iterator[WorkloadOutcome]:
        """At the end of both forks. Among them are Workloads with quota whose Pods fit in only one."""
        turns = self._turns
        for key, workload in sorted(turns.objects.workloads.items()):
            granted, lost = turns.admitted.get(key), turns.evicted.get(key)
            held = granted or (workload.reservation if holds_quota(workload) and lost is None else None)
            wanted = sum(held.counts.values()) if held else 0
            fits: bool | None = _bound(self._changed.state, key) >= wanted
            if key not in self._differing and fits == (_bound(self._without.state, key) >= wanted):
                continue
            because = turns.unknown.get(key, "")
            if held and key in self._submissions:
                result = self._submissions[key].result(self._changed)
                fits, because = result.starts, "" if result.starts else result.cause
            yield WorkloadOutcome(
                workload=key,
                job=turns.jobs[key].subject if key in turns.jobs else None,
                reserved=None if key in turns.unknown else held is not None,
                cluster_queue=held.cluster_queue if held else None,
                flavors=held.flavors if held else {},
                counts=held.counts if held else {},
                victims={each.workload: each.reason for each in granted.victims} if granted else {},
                evicted=lost.reason if lost else None,
                preempted_by=lost.by if lost else None,
                fits=fits if held else None,
                because=because,
            )

    def _ref(self, key: str) -> Ref | None:
        group = Ref.parse(f"{POD_GROUP}/{key}") if key in self._changed.state.groups else None
        return self._turns.jobs.get(key) or group

    def _answer(self, key: str, *, is_held: bool) -> QueueAnswer:
        turns = self._turns
        if (granted := turns.admitted.get(key)) is None:
            return QueueAnswer(is_held, doubt=turns.unknown.get(key, ""))
        if granted.checks:
            return QueueAnswer(False, doubt=f"it gets quota, and waits for {', '.join(granted.checks)}")
        job = case_in(self._changed, turns.jobs[key]).job if key in turns.jobs else None
        facts = job.parts[0].facts if job and job.parts else None
        own = {role.name.lower(): role for role in (facts.roles if facts else ()) if role.template}
        is_gated = key not in turns.evicted and bool(_pods_of(self._changed.state, key))
        roles = [
            own[name]._replace(name=name, number=count)
            if name in own
            else PodRole(name, count, {"spec": self._stored[key].specs[name]})
            for name, count in ({} if is_gated else granted.counts).items()
        ]
        return QueueAnswer(True, roles, turns.placings(key), sum(granted.counts.values()))


def _pods_of(state: State, key: str) -> list[Pod]:
    members = state.members_of(key)
    return [state.pods[each] for each in (*members.bound, *members.pending, *members.foreign)]


def _bound(state: State, key: str) -> int:
    return len(state.members_of(key).bound)
