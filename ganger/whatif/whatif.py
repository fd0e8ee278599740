"""What-if: runs two forks of a cluster side by side, one of them with a change, until nothing is due."""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import zip_longest
from typing import Any, Final

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from ganger.domain.describing.figures import LogMoment
from ganger.domain.errors import BadRequest, Expired
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import NAMESPACE, NODE, POD_GROUP
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.state.queue import Lane
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.job_view import JobView
from ganger.domain.workloads.read_scope import lacks_other_namespaces
from ganger.history.gaps import not_watched_at
from ganger.history.times import moments
from ganger.replay.exporting.log_window import end_of_batch
from ganger.store.chain import LogHead
from ganger.store.errors import StreamNotEmpty
from ganger.store.log import EventLog
from ganger.whatif.admissions import Admissions, WorkloadOutcome
from ganger.whatif.affected_jobs import (
    JobDifference,
    OutcomeDifference,
    job_differences,
    jobs_by_entity,
)
from ganger.whatif.drain import Drain, DrainOutcome, TaintEviction, taint_evictions
from ganger.whatif.forking.forks import Fork, Pace, advance_together, forks_of, keep, pace_of
from ganger.whatif.forking.outcomes import OutcomeTracker, WhatIfPart
from ganger.whatif.gangs_below_minimum import BelowMinimum, below_minimum
from ganger.whatif.held_gangs import HeldOutcome, held_outcomes
from ganger.whatif.kueue_turns import case_beside
from ganger.whatif.new_objects import admit_new
from ganger.whatif.node_changes import NO_NODE_CHANGES, NodeChanges
from ganger.whatif.still_waiting import StillWaiting, WaitingForCause, WaitingJobs
from ganger.whatif.submissions import Submission, release, submit
from ganger.whatif.submitted_jobs import NOT_ASKED, DryRun, SubmittedJob
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import CLUSTER_NAME, CLUSTER_NAME_RULE, Cluster

DEADLINE_S = 30.0
"""The default time limit."""

_MOST_WAITING: Final = 5
_MOST_SEARCHES: Final = 5
"""Remedies are searched for only so many submitted jobs."""
_OF_ONE_VERSION: Final = ("resourceVersion", "uid")

Change = Callable[[Cluster], Sequence[RequestOutcome]]
"""Makes the changes in a cluster."""


class UnjudgedStart(WhatIfPart, frozen=True, kw_only=True):
    """A group or single Pod that has room with the change. Objects of the `unread` kinds may refuse it.

    `said` are reasons of its scheduler which ganger does not find even without the change.
    """

    entity: str
    unread: tuple[str, ...]
    said: tuple[str, ...] = ()


class MovedPod(WhatIfPart, frozen=True, kw_only=True):
    """A Pod on another node than in the log; None for no node."""

    pod: str
    log: str | None
    again: str | None


class ComparedWithLog(WhatIfPart, frozen=True, kw_only=True):
    """Compares the unchanged fork with the log after the moment of the fork, up to its end.

    `requests` counts those that were made again in it. In the changed fork `dropped` of them were no longer
    possible. `elsewhere` are Pods on another node than in the log. `without_end` are Pods which the scheduler
    of a record preempted, and which go on running in one of the forks.
    """

    until: LogMoment
    requests: int
    dropped: int
    elsewhere: tuple[MovedPod, ...]
    without_end: tuple[str, ...] = ()


class WhatIf(WhatIfPart, frozen=True, kw_only=True):
    """The effect of a change on a cluster as of `fork`, in virtual time up to `until`.

    `complete` is false if the time limit was reached. `compared` counts the groups and single Pods with an
    event in either fork. `recorded` is None for a fork of the current state. `taint_evictions` are not
    simulated: the Pods stay. Neither is what other systems do with the gangs that they hold: of these, `held`
    says whether there would be room. `still_waiting` are the first of those that wait in both
    forks, by name. `unread_pods` is true if only the Pods of some namespaces were read. `submitted` are the
    jobs among the manifests of the change. Where the queues of Kueue were read, `admissions` has the
    Workloads that the change affects, and `held` leaves them out. `jobs` has `differences` by job, and
    `compared_jobs` counts in the same way. `waiting_by_cause` has all jobs that wait in both forks.
    `not_watched` is as for `why`. A simulated cluster has no API server, and so no `dry_run`.
    """

    fork: LogMoment
    until: str
    complete: bool
    changes: tuple[str, ...]
    recorded: ComparedWithLog | None
    compared: int
    differences: tuple[OutcomeDifference, ...]
    below_minimum: tuple[BelowMinimum, ...] = ()
    taint_evictions: tuple[TaintEviction, ...] = ()
    held: tuple[HeldOutcome, ...] = ()
    still_waiting: tuple[StillWaiting, ...] = ()
    not_judged: tuple[UnjudgedStart, ...] = ()
    unread_pods: bool = False
    submitted: tuple[SubmittedJob, ...] = ()
    admissions: tuple[WorkloadOutcome, ...] = ()
    jobs: tuple[JobDifference, ...] = ()
    compared_jobs: int = 0
    waiting_by_cause: tuple[WaitingForCause, ...] = ()
    drain: DrainOutcome | None = None
    not_watched: tuple[str, ...] | UnsetType = UNSET
    dry_run: DryRun | UnsetType = UNSET

    @property
    def same(self) -> bool:
        """Whether the change affects no job, group or Pod."""
        is_affected = self.differences or self.taint_evictions or self.submitted or self.admissions
        if self.drain is not None and self.drain.unfinished:
            return False
        return not (is_affected or any(gang.affected for gang in self.held))


def whatif(
    parent: Cluster,
    change: Change,
    *,
    at: moments.Moment | None = None,
    span_us: int | None = None,
    deadline_s: float = DEADLINE_S,
    save: str | None = None,
    unwanted: Callable[[], bool] = lambda: False,
    nodes: NodeChanges = NO_NODE_CHANGES,
    all_waiting: bool = False,
    unknown: Sequence[SubmittedJob] = (),
    dry_run: DryRun = NOT_ASKED,
) -> WhatIf:
    """Compare what happens with and without `change`, from the moment `at` (None: now) on.

    Later requests in the log are made again in both forks. Batches are not split: a moment within a batch is
    moved to its end. The forks run for `span_us` microseconds, or until nothing is due. The answer is
    incomplete if this takes too long or `unwanted` returns True. Nothing is appended to the log of `parent`.
    With `save`, the changed fork is saved as a stream with that name. Raises Expired for the future,
    StreamNotEmpty, BadRequest for an invalid name, and any error of `change`.

    `nodes` are changed after `change`. That raises NotFound, and BadRequest for a drain that never ends. With
    `all_waiting`, the cause is looked up for all that still waits, however much that is. `unknown` are the
    submitted jobs that `change` leaves out, since ganger does not know their kinds. `dry_run` is what the
    API server said of the manifests.
    """
    nodes.check()
    ends = time.monotonic() + deadline_s
    head = parent.log.head()
    if save is not None:
        _check_unused(parent, save)
    moment = _moment_of_fork(parent, head, at)
    without, changed = forks = forks_of(parent, moment, 2, head=head.position)
    courses = [OutcomeTracker(fork) for fork in forks]
    start = without.clock.now()
    outcomes = list(change(changed.cluster))
    of_nodes, daemons = nodes.make(changed.cluster)
    outcomes += of_nodes
    drain = Drain(changed, without.state, set(nodes.drain))
    single_pods = admit_new(without, changed, outcomes, dry_run.accepted)
    kueue = Admissions(without, changed, outcomes) if Admissions.apply_to(changed, outcomes) else None
    queued = kueue.act() if kueue else {}
    released = list(release(without, changed, outcomes, queued))
    submissions = [*submit(without, changed, outcomes, queued), *single_pods]
    edited = {outcome.key for outcome in outcomes if outcome.kind is NODE} & changed.state.node_records.keys()
    evictions = tuple(taint_evictions(without.state, changed.state, sorted(edited)))
    until = None if span_us is None else start + span_us

    def late() -> bool:
        return time.monotonic() > ends or unwanted()

    recorded, complete = None, True
    if moment.position < head.position:
        stop = head.at if until is None else min(head.at, until)
        complete = _run(forks, drain, stop, late, pace_of(parent, moment.position, head.position))
        recorded = _recorded(parent, forks, stop)
    complete = complete and _run(forks, drain, until, late)
    drained = drain.outcome(is_final=complete and until is None) if nodes.drain else None
    compared = sorted((courses[0].concerned() | courses[1].concerned()) - daemons)
    found = list(_differences(compared, *courses))
    if save is not None:
        keep(changed, save)
    stopped = {each.ref: each.findings for each in released if each.is_stopped}
    waiting = WaitingJobs(
        changed, {**stopped, **dict.fromkeys(kueue.waiting() if kueue else ())}, every=all_waiting, late=late
    )
    unaffected = waiting.entities({each.entity for each in found})
    job_of = jobs_by_entity({*compared, *unaffected}, forks)
    answer = WhatIf(
        fork=LogMoment(position=moment.position, time=rfc3339_micro(start)),
        until=rfc3339_micro(max(fork.clock.now() for fork in forks)),
        complete=complete,
        changes=tuple(_told(outcome) for outcome in outcomes),
        recorded=recorded,
        compared=len(compared),
        differences=tuple(found),
        below_minimum=tuple(below_minimum(without.state, changed.state)),
        taint_evictions=evictions,
        held=tuple(held_outcomes(without, changed, kueue.judged() if kueue else ())),
        admissions=tuple(kueue.outcomes()) if kueue else (),
        still_waiting=tuple(map(waiting.one, unaffected[:_MOST_WAITING])),
        not_judged=tuple(_unjudged_starts(courses[1])),
        unread_pods=_lacks_pods(without.state),
        jobs=tuple(job_differences(found, job_of, drained.evicted if drained else (), waiting)),
        compared_jobs=len({job_of[each] for each in compared}),
        waiting_by_cause=tuple(waiting.by_cause(unaffected, job_of)),
        drain=drained,
        not_watched=(without.state.observed is not None and not_watched_at(parent.log, start)) or UNSET,
        dry_run=UNSET if without.state.observed is None else dry_run,
    )
    jobs = _with_warnings(
        [*(_result(one, changed, job_of, complete=complete) for one in submissions), *unknown],
        outcomes,
        dry_run,
    )
    return replace(answer, submitted=tuple(_with_remedies(jobs, submissions, forks, outcomes, late)))


def _result(
    submission: Submission, changed: Fork, job_of: Mapping[str, str], *, complete: bool
) -> SubmittedJob:
    job, case = submission.result(changed), submission.case(changed)
    view = JobView(submission.ref) if case is None else case.job
    entities = {each.subject for each in view.groups}
    entities.update(f"{POD_GROUP.name}/{pod.group}" if pod.group else pod.subject for pod in view.pods)
    job = replace(job, listed_as=tuple(sorted({job_of.get(each, each) for each in entities} - {job.subject})))
    return job if complete else job.cut_short()


def _with_warnings(
    jobs: Iterable[SubmittedJob], outcomes: Sequence[RequestOutcome], dry_run: DryRun
) -> list[SubmittedJob]:
    warnings = {f"{each.kind.name}/{each.key}": each.warnings for each in outcomes}
    return [replace(job, warnings=warnings.get(job.subject, ())).after(dry_run) for job in jobs]


def _with_remedies(
    jobs: Sequence[SubmittedJob],
    submissions: Sequence[Submission],
    forks: Sequence[Fork],
    outcomes: Sequence[RequestOutcome],
    late: Callable[[], bool],
) -> Iterator[SubmittedJob]:
    """`jobs`, with remedies for the first of those that would not start."""
    without, changed = forks
    changes = (each for each in outcomes if each.object is not None and each.change != "unchanged")
    applied, searches = {Ref.parse(f"{each.kind.name}/{each.key}"): each.change for each in changes}, 0
    for job, submission in zip_longest(jobs, submissions):  # the unknown jobs come last, and have no answer
        if job.starts is not False or (case := submission.case(changed)) is None:
            yield job
        elif searches >= _MOST_SEARCHES or late():
            yield replace(job, would_help_cut_off=True)
        else:
            from ganger.whatif.submitted_remedies import with_help

            searches += 1
            case = case_beside(without, case)
            yield with_help(job, case, before=without.state, applied=applied, late=late)


def _lacks_pods(state: State) -> bool:
    """A made-up cluster can have a single Namespace. A real one never has, and its objects have times."""
    listed = state.other_objects.get(NAMESPACE.name, {})
    is_made_up = not any(each.created_us for each in listed.values())
    is_alone = listed.keys() == {pod.namespace for pod in state.pods.values()}
    return lacks_other_namespaces(state, for_certain=is_made_up and is_alone)


def _moment_of_fork(parent: Cluster, head: LogHead, at: moments.Moment | None) -> moments.Moment:
    moment = at or moments.Moment(head.position, max(parent.clock.now(), head.at))
    if moment.position > head.position:
        raise Expired(f"position {moment.position} is in the future: the log ends at {head.position}")
    return moment._replace(position=end_of_batch(parent.log, moment.position))


def _run(
    forks: Sequence[Fork], drain: Drain, until: int | None, late: Callable[[], bool], pace: Pace | None = None
) -> bool:
    """Run `forks`, and evict whenever `drain` can go on; False if it got too `late`."""
    drain.evict()
    while advance_together(forks, pace=pace, until=until, late=late, enough=drain.can_go_on):
        if not drain.evict():
            return True
    return False


def _unjudged_starts(changed: OutcomeTracker) -> Iterator[UnjudgedStart]:
    for entity in sorted(changed.concerned()):
        if unread := changed.unread_for(entity):
            yield UnjudgedStart(entity=entity, unread=unread)
        elif said := changed.placed_despite(entity):
            yield UnjudgedStart(entity=entity, unread=(), said=said)


def as_wanted(manifests: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """`manifests` without what ties them to one version of an object.

    People edit what `kubectl get -o yaml` has printed. Its resourceVersion is that of their own cluster, and
    means nothing in a copy.
    """
    return [_without_version(manifest) for manifest in manifests]


def _without_version(manifest: Mapping[str, Any]) -> dict[str, Any]:
    metadata = manifest.get("metadata")
    if not isinstance(metadata, dict):
        return dict(manifest)
    kept = {name: value for name, value in metadata.items() if name not in _OF_ONE_VERSION}
    return {**manifest, "metadata": kept}


def _check_unused(parent: Cluster, name: str) -> None:
    """Raise BadRequest or StreamNotEmpty before the forks run."""
    if not CLUSTER_NAME.fullmatch(name):
        raise BadRequest(f'save: Invalid value: "{name}": {CLUSTER_NAME_RULE}')
    position = EventLog(parent.log.store, name).head().position
    if position:
        raise StreamNotEmpty(name, position, advice="use another name for `save`")


def _told(outcome: RequestOutcome) -> str:
    return f"{outcome.kind.name}{f'/{outcome.key}' if outcome.key else ''} {outcome.change}"


def _recorded(parent: Cluster, forks: Sequence[Fork], stop: int) -> ComparedWithLog:
    """Compare the first of `forks` with the log of `parent` at the time `stop`."""
    without, changed = forks
    position = parent.log.position_at(stop)
    log = parent.state_at(position)
    return ComparedWithLog(
        until=LogMoment(position=position, time=rfc3339_micro(stop)),
        requests=len(without.requests.made),
        dropped=len(without.requests.made - changed.requests.made),
        elsewhere=tuple(_elsewhere(log, without.state, stop)),
        without_end=tuple(sorted({key for fork in forks for key in fork.requests.without_end})),
    )


def _elsewhere(log: State, again: State, now: int) -> Iterator[MovedPod]:
    """Pods on another node than in the log. Pods that the log has not tried yet, or that end there, do not
    count."""
    for key, pod in sorted(log.pods.items()):
        if pod.deletion is not None or log.lane_of(pod, now) is Lane.ACTIVE:
            continue
        here = again.pods.get(key)
        node = None if here is None else here.node
        if node != pod.node:
            yield MovedPod(pod=key, log=pod.node, again=node)


def _differences(
    entities: Iterable[str], without: OutcomeTracker, changed: OutcomeTracker
) -> Iterator[OutcomeDifference]:
    for entity in entities:
        left, right = without.of(entity), changed.of(entity)
        if left != right:
            yield OutcomeDifference(entity=entity, without=left, changed=right)
