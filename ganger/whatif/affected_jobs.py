"""The effects of a change by job. One job can be delayed, moved and spared at once."""

from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Final, Literal

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.workloads.jobs.job_view import view_of
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.whatif.drain import DrainedPod
from ganger.whatif.forking.fork_jobs import ForkJobs, RunKey
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import CANNOT_TELL, EntityOutcome, WhatIfPart
from ganger.whatif.still_waiting import WaitingJobs

JobEffect = Literal["starts", "spared", "moves", "waits", "stops", "unknown", "differs"]
PartialEffect = Literal[
    "preempted", "stops", "waits", "delayed", "unknown", "spared", "starts", "earlier", "moves"
]

_MAIN_EFFECTS: Final[Sequence[JobEffect]] = ("stops", "waits", "unknown", "spared", "starts", "moves")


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
    """The first of `effects`, apart from `preempted`, `delayed` and `earlier`. `differs` if there is none."""
    effects: tuple[PartialEffect, ...] = ()
    """All that the change does to the job, its losses first. `preempted` means that more of its Pods are
    evicted for other jobs with the change, and `spared` that some are only without the change."""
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
    """How much later the job starts with the change, in microseconds; negative if it starts earlier.
    For a job that runs already, it is that of its first new Pod. None unless it starts in both forks."""
    misses_start: bool = False
    """Whether the job starts, or starts again after a stop, only without the change. Also true if it comes
    with the change and does not start."""
    added_stops: int = 0
    """How much more often the job is stopped with the change; negative if less often."""
    superseded: str | UnsetType = UNSET
    """If a later job has taken its name: when that was created, in RFC 3339."""


def summarize_effects_by_job(
    differences: Sequence[OutcomeDifference],
    forks: Sequence[ForkJobs],
    evicted: Sequence[DrainedPod],
    waiting: WaitingJobs,
    ended: Collection[str],
) -> Iterator[JobDifference]:
    """Group `differences` by job, in the order of their names. `ended` has the Pods of jobs that fail."""
    without, changed = forks
    by_job: dict[RunKey, list[OutcomeDifference]] = {}
    for each in differences:
        for key in jobs_of(RunKey(each.entity, each.superseded or ""), forks):
            by_job.setdefault(key, []).append(each)
    drained = Counter(each.job for each in evicted)
    failed = {each.job for each in evicted if each.pod in ended}
    lost = Counter(each.job for each in evicted if not each.replaced or each.job in failed)
    displaced = [each for each in waiting.waiting_subjects_except(()) if changed.names.get(each) in drained]
    causes = waiting.group_by_cause(displaced, changed.names, merge=False)
    because = {job: each.because for each in causes for job in each.jobs}
    for key, of_job in sorted(by_job.items()):
        job = key.subject
        before = [each.without for each in of_job if each.without]
        after = [each.changed for each in of_job if each.changed and job not in failed]
        old = {pod: node for each in before for pod, node in each.nodes.items()}
        new = [node for each in after for pod, node in each.nodes.items() if old.get(pod) != node]
        starts = without.start_of(key), changed.start_of(key)
        shift = _start_shift_us(starts, (_first_binding(before), _first_binding(after)))
        effects = tuple(_effects_on_job(before, after, shift or 0, placed=len(new), lost=lost[job]))
        added_stops = changed.count_stops(key) - without.count_stops(key)
        misses_restart = added_stops <= 0 and _misses_restart(key, forks, after)
        yield JobDifference(
            job=job,
            effect=next((each for each in _MAIN_EFFECTS if each in effects), "differs"),
            effects=effects,
            entities=tuple(each.entity for each in of_job),
            evicted=drained[job],
            lost=lost[job],
            placed=len(new),
            nodes=tuple(sorted(set(new))),
            waiting=_unbound_pod_count(after),
            because=None if job in failed else because.get(job),
            start_shift_us=shift,
            misses_start=_misses_first_start(starts, before, after) or misses_restart,
            added_stops=added_stops,
            superseded=key.superseded or UNSET,
        )


def jobs_of(entity: RunKey, forks: Iterable[ForkJobs]) -> set[RunKey]:
    """Return the jobs of a group or single Pod in any of the `forks`."""
    return {job for fork in forks for job in fork.jobs.get(entity, ())}


def _misses_first_start(
    starts: Sequence[int | None], before: Sequence[EntityOutcome], after: Sequence[EntityOutcome]
) -> bool:
    """Return whether a job starts only without the change, or comes with the change and does not start."""
    without, changed = starts
    is_new_and_waits = not before and _unbound_pod_count(after) > 0 and _first_binding(after) is None
    return changed is None and (without is not None or is_new_and_waits)


def _misses_restart(job: RunKey, forks: Sequence[ForkJobs], after: Sequence[EntityOutcome]) -> bool:
    """Return whether a stopped job finds no nodes again, and only with the change.

    A job that lacks Pods does not count, since a fork has only the replacements that the log has.
    """
    without, changed = forks
    if not changed.count_stops(job) or all(each.verdict != VerdictKind.UNSCHEDULABLE for each in after):
        return False
    return changed.is_left_waiting(job) and not without.is_left_waiting(job)


def _start_shift_us(starts: Sequence[int | None], bindings: Sequence[int | None]) -> int | None:
    """Compare the starts of a job's runs. If it begins a run in neither fork, compare its first bindings."""
    old, new = bindings if starts == (None, None) else starts
    return None if old is None or new is None or None in bindings else new - old


def _first_binding(outcomes: Iterable[EntityOutcome]) -> int | None:
    certain = (each.started for each in outcomes if each.verdict != CANNOT_TELL)
    return min(map(parse_rfc3339, filter(None, certain)), default=None)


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


def _effects_on_job(
    before: Sequence[EntityOutcome], after: Sequence[EntityOutcome], shift_us: int, placed: int, lost: int
) -> Iterator[PartialEffect]:
    had, has = (sum(len(each.nodes) - len(each.orphaned) for each in side) for side in (before, after))
    old_victims, new_victims = (
        sum(not victim.released for each in side for victim in each.evicted) for side in (before, after)
    )
    is_unknown = any(each.verdict == CANNOT_TELL for each in after)
    if new_victims > old_victims:
        yield "preempted"
    if lost or has < had:
        yield "waits" if not lost and _unbound_pod_count(after) > _unbound_pod_count(before) else "stops"
    if shift_us >= SECOND:
        yield "delayed"
    if is_unknown:
        yield "unknown"
    if any(each.evicted for each in before) and not any(each.evicted for each in after):
        yield "spared"
    elif has > had and not is_unknown:
        yield "starts"
    if shift_us <= -SECOND:
        yield "earlier"
    if not is_unknown and placed > max(has - had, 0):
        yield "moves"


def _unbound_pod_count(outcomes: Sequence[EntityOutcome]) -> int:
    return sum(each.pods - each.bound for each in outcomes)
