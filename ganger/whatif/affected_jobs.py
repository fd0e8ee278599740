"""The effects of a change by job: a group, or all Pods without a group that one workload has made.

A job counts once. If it gains or loses Pods, that is its effect, whatever the shift of its start.
"""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Literal

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.whatif.drain import DrainedPod
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import CANNOT_TELL, EntityOutcome, WhatIfPart
from ganger.whatif.still_waiting import WaitingJobs

JobEffect = Literal["starts", "spared", "moves", "waits", "stops", "unknown", "differs"]


class OutcomeDifference(WhatIfPart, frozen=True, kw_only=True):
    """A group or single Pod with another result in the changed fork; None where it does not exist."""

    entity: str
    without: EntityOutcome | None
    changed: EntityOutcome | None = msgspec.field(name="with")
    superseded: str | UnsetType = UNSET
    """If a later object has taken its name: when that was created, in RFC 3339."""


class JobDifference(WhatIfPart, frozen=True, kw_only=True):
    """A job that the change affects. All numbers count the Pods of `entities`."""

    job: str
    effect: JobEffect
    """What the change does to the job. `spared` means that it is preempted only without the change."""
    entities: tuple[str, ...]
    """The job's groups and single Pods whose result differs."""
    evicted: int
    """How many Pods a drain evicted."""
    lost: int
    """How many of the evicted Pods are not replaced."""
    placed: int
    """How many Pods get a node that they do not have without the change."""
    nodes: tuple[str, ...]
    """The nodes of the `placed` Pods."""
    waiting: int
    """How many Pods get no node with the change."""
    because: str | None = None
    """For a job that was drained, why its Pods wait."""
    start_shift_us: int | None = None
    """How much later the job starts with the change, in microseconds; negative if it starts earlier. For
    Pods without a group, it is the largest shift. None unless the job starts in both forks."""
    superseded: str | UnsetType = UNSET
    """If a later job has taken its name: when that was created, in RFC 3339."""

    def includes(self, difference: OutcomeDifference) -> bool:
        return difference.entity in self.entities and difference.superseded == self.superseded


def map_entities_to_jobs(entities: Collection[str], forks: Sequence[Fork]) -> dict[str, str]:
    """Map each Pod or group to its job: a Pod's owning workload, or else the Pod or group itself."""
    jobs = {entity: entity for entity in entities}
    keys = {entity.removeprefix("Pod/") for entity in entities if entity.startswith("Pod/")}
    for fork in forks:
        pods = [fork.state.pods[key] for key in keys if key in fork.state.pods]
        for pod, maker in OwnerLookup.for_cluster(fork.cluster).pair_with_owners(pods):
            jobs[pod.subject] = maker.job_subject(pod.namespace) or pod.subject
        keys -= {pod.key for pod in pods}
    return jobs


def summarize_effects_by_job(
    differences: Sequence[OutcomeDifference],
    job_of: Mapping[str, str],
    evicted: Sequence[DrainedPod],
    waiting: WaitingJobs,
    ended: Collection[str],
) -> Iterator[JobDifference]:
    """Group `differences` by job, in the order of their names. `ended` has the Pods of jobs that fail."""
    by_job: dict[tuple[str, str], list[OutcomeDifference]] = {}
    for each in differences:
        by_job.setdefault((job_of[each.entity], each.superseded or ""), []).append(each)
    drained = Counter(each.job for each in evicted)
    failed = {each.job for each in evicted if each.pod in ended}
    lost = Counter(each.job for each in evicted if not each.replaced or each.job in failed)
    displaced = [each for each in waiting.waiting_subjects_except(()) if job_of.get(each) in drained]
    causes = waiting.group_by_cause(displaced, job_of, merge=False)
    because = {job: each.because for each in causes for job in each.jobs}
    for (job, superseded), of_job in sorted(by_job.items()):
        before = [each.without for each in of_job if each.without]
        after = [each.changed for each in of_job if each.changed and job not in failed]
        old = {pod: node for each in before for pod, node in each.nodes.items()}
        new = [node for each in after for pod, node in each.nodes.items() if old.get(pod) != node]
        yield JobDifference(
            job=job,
            effect=_classify_job_effect(before, after, has_moved=bool(new), has_lost=job in lost),
            entities=tuple(each.entity for each in of_job),
            evicted=drained[job],
            lost=lost[job],
            placed=len(new),
            nodes=tuple(sorted(set(new))),
            waiting=_unbound_pod_count(after),
            because=None if job in failed else because.get(job),
            start_shift_us=_start_shift_us(of_job),
            superseded=superseded or UNSET,
        )


def _start_shift_us(differences: Sequence[OutcomeDifference]) -> int | None:
    """Return the largest shift between a job's n-th start without the change and its n-th start with it."""
    before = _start_times(each.without for each in differences)
    after = _start_times(each.changed for each in differences)
    if len(before) != len(after):
        return None
    return max((new - old for old, new in zip(before, after, strict=True)), key=abs, default=None)


def _start_times(outcomes: Iterable[EntityOutcome | None]) -> list[int]:
    certain = (each for each in outcomes if each and each.verdict != CANNOT_TELL)
    return sorted(parse_rfc3339(each.started) for each in certain if each.started)


def notable_shift_us(job: JobDifference) -> int:
    """Return the shift of a job's start; 0 if it has none, or if it is below a second."""
    shift = job.start_shift_us or 0
    return shift if abs(shift) >= SECOND else 0


def largest_shift_first(jobs: Iterable[JobDifference]) -> list[JobDifference]:
    """Sort jobs by how much earlier or later they start. The other jobs follow in their given order."""
    return sorted(jobs, key=lambda job: -abs(notable_shift_us(job)))


def jobs_ended_for_good(
    differences: Sequence[OutcomeDifference], drained: Sequence[DrainedPod], without: Fork
) -> dict[str, str]:
    """Map each Pod whose loss fails its Job to that Job, and a preempted Pod without an owner to itself."""
    state, cluster = without.state, without.cluster
    before, after = [each.without for each in differences], [each.changed for each in differences]
    preempted = {one.pod for each in after if each for one in each.evicted}
    preempted -= {one.pod for each in before if each for one in each.evicted}
    orphans = (one.pod for each in after if each for one in each.orphaned)
    keys = preempted.union(orphans, (each.pod for each in drained)) if state.observed is not None else ()
    pods = [state.pods[key] for key in sorted(keys) if key in state.pods]
    by_job: dict[Ref, list[str]] = {}
    for pod, maker in OwnerLookup.for_cluster(cluster).pair_with_owners(pods):
        by_job.setdefault(Ref.parse(maker.job_subject(pod.namespace) or pod.subject), []).append(pod.key)
    ended: dict[str, str] = {}
    for job, lost in by_job.items():
        parts = () if job.kind == "Pod" else view_of(state, cluster.manifests_at, job).parts
        facts = parts[0].facts if parts else None
        if facts.fails_by_eviction_of(len(lost)) if facts else job.kind == "Pod" and job.key in preempted:
            ended |= dict.fromkeys(lost, job.subject)
    return ended


def _classify_job_effect(
    before: Sequence[EntityOutcome], after: Sequence[EntityOutcome], *, has_moved: bool, has_lost: bool
) -> JobEffect:
    had, has = (sum(len(each.nodes) - len(each.orphaned) for each in side) for side in (before, after))
    if has_lost:
        return "stops"
    if has < had:
        return "waits" if _unbound_pod_count(after) > _unbound_pod_count(before) else "stops"
    if any(each.verdict == CANNOT_TELL for each in after):
        return "unknown"
    if any(each.evicted for each in before) and not any(each.evicted for each in after):
        return "spared"
    return "starts" if has > had else "moves" if has_moved else "differs"


def _unbound_pod_count(outcomes: Sequence[EntityOutcome]) -> int:
    return sum(each.pods - each.bound for each in outcomes)
