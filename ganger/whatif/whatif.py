"""What-if: runs two forks of a cluster side by side, one of them with a change, until nothing is due.

ganger applies all manifests, and checks the first job. It then looks at the deadline before each further
job, and between the steps of the simulation. The remaining jobs get "cannot tell", and have no Pods in a
saved copy. A large job, and the summary of the results, can end some seconds after the deadline. A server
also stops if its client leaves, unless the copy is to be saved.
"""

import time
from collections import deque
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from itertools import count, zip_longest
from typing import Any, Final

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from ganger.advising.not_judged import ASSUMED_VICTIMS, may_choose_other_victims
from ganger.domain.admission.configuration.write import CONFIGURATION
from ganger.domain.describing.figures import LogMoment
from ganger.domain.errors import BadRequest, Expired
from ganger.domain.findings.phrase import Ref
from ganger.domain.findings.shown import ShownFinding, mark_repeats
from ganger.domain.kube.kinds import NAMESPACE, NODE, POD_GROUP
from ganger.domain.kube.times import rfc3339, rfc3339_micro
from ganger.domain.state.queue import Lane
from ganger.domain.state.state import State
from ganger.domain.workloads.jobs.job_view import JobView, root_group_of
from ganger.domain.workloads.read_scope import lacks_other_namespaces
from ganger.history.gaps import describe_gaps_at
from ganger.history.times import moments
from ganger.history.times.present import present_time
from ganger.replay.exporting.log_window import batch_boundary_after
from ganger.store.chain import LogHead
from ganger.store.errors import DamagedEvent, StreamNotEmpty
from ganger.store.log import EventLog
from ganger.store.skipped_damage import left_out_if_unreadable, skip_or_raise, skipped_events, skipping_damage
from ganger.whatif.affected_jobs import (
    JobDifference,
    OutcomeDifference,
    jobs_ended_for_good,
    map_entities_to_jobs,
    summarize_effects_by_job,
)
from ganger.whatif.blocked_runs import BlockedNextRun, runs_blocked_by_change
from ganger.whatif.drain import Drain, DrainOutcome, TaintEviction, evictions_by_new_taints
from ganger.whatif.forking.fork_policies import apply_policies
from ganger.whatif.forking.forks import (
    AttemptSchedule,
    Fork,
    attempt_schedule_of,
    create_forks,
    run_forks_in_lockstep,
    save_fork,
)
from ganger.whatif.forking.outcomes import OutcomeTracker, WhatIfPart
from ganger.whatif.gangs_below_minimum import (
    BelowMinimum,
    count_succeeded_members,
    gangs_dropped_below_minimum,
)
from ganger.whatif.gated_gangs import HeldOutcome, gated_gang_outcomes
from ganger.whatif.kueue_admissions import ASSUMED_LATER_ADMISSIONS, AdmissionComparison, WorkloadOutcome
from ganger.whatif.kueue_cycles import with_case_before_change
from ganger.whatif.new_objects import admit_new_objects
from ganger.whatif.node_changes import NO_NODE_CHANGES, NodeChanges
from ganger.whatif.pod_dry_run import PodDryRun
from ganger.whatif.source_doubts import find_unserved_objects, with_source_doubt
from ganger.whatif.still_waiting import StillWaiting, WaitingForCause, WaitingJobs, jobs_still_without_pods
from ganger.whatif.submissions import Submission, resubmit_blocked_jobs, submit_changed_jobs
from ganger.whatif.submitted_jobs import NOT_ASKED, DryRun, SubmittedJob
from ganger.whatif.unchecked import doubts_by_namespace
from ganger.why.case.case import NO_JOB, Case
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import CLUSTER_NAME, CLUSTER_NAME_RULE, Cluster

DEADLINE_S = 30.0
"""The default time limit."""

_MOST_REPEATED_EVENTS: Final = 200_000
"""No simulation repeats more events of the log within the default deadline."""

_MOST_WAITING: Final = 5
_MOST_SEARCHES: Final = 5
"""Remedies are searched for only so many submitted jobs."""
_SHARE_FOR_NEXT_RUNS: Final = 1 / 3
"""The part of the time limit that the test of next runs may use."""
_VERSION_FIELDS: Final = ("resourceVersion", "uid")

Change = Callable[[Cluster], Sequence[RequestOutcome]]
"""A function that applies the user's changes to a cluster."""


class UnjudgedStart(WhatIfPart, frozen=True, kw_only=True):
    """A group or single Pod that fits with the change, but may still be refused."""

    entity: str
    unread: tuple[str, ...]
    """The kinds that were not read, and whose objects may refuse it."""
    said: tuple[str, ...] = ()
    """The reasons of its scheduler that ganger does not find even without the change."""


class MovedPod(WhatIfPart, frozen=True, kw_only=True):
    """A Pod that is on another node than in the log."""

    pod: str
    log: str | None
    """Its node in the log, or None."""
    again: str | None
    """Its node in the unchanged fork, or None."""


class ComparedWithLog(WhatIfPart, frozen=True, kw_only=True):
    """Compares the unchanged fork with what the log has after the point of the fork."""

    until: LogMoment
    """The end of the comparison."""
    requests: int
    """How many requests of the log were made again in the fork."""
    dropped: int
    """How many of these requests were not possible in the changed fork."""
    elsewhere: tuple[MovedPod, ...]
    """The Pods that are on another node than in the log."""
    without_end: tuple[str, ...] = ()
    """The Pods that the scheduler of a record preempted, and that keep running in one of the forks."""


class WhatIf(WhatIfPart, frozen=True, kw_only=True):
    """The effects of a change. ganger simulates two forks of the cluster: without and with the change."""

    fork: LogMoment
    """The point in time at which the simulation begins."""
    until: str
    """The simulated time at which it ends, in RFC 3339."""
    complete: bool
    """False if the deadline or a damaged event stopped the simulation."""
    damaged_at: int | UnsetType = UNSET
    """The position of the damaged event before which the simulation ends. Left out if there is none."""
    changes: tuple[str, ...]
    """What the change does to each object, in words."""
    recorded: ComparedWithLog | None
    """How the unchanged fork compares with the log. None for a fork of the current state."""
    compared: int
    """How many groups and single Pods have an event in either fork."""
    differences: tuple[OutcomeDifference, ...]
    """The groups and single Pods whose result differs."""
    below_minimum: tuple[BelowMinimum, ...] = ()
    """The gangs that the change leaves below their minimum."""
    taint_evictions: tuple[TaintEviction, ...] = ()
    """The Pods that Kubernetes would evict for a new `NoExecute` taint. In the simulation they stay."""
    held: tuple[HeldOutcome, ...] = ()
    """Whether the gangs that another system keeps waiting would fit. That system is not simulated. A
    Workload that ganger's model of Kueue judges is here only if Kueue is about to admit it, and the change
    affects its room."""
    still_waiting: tuple[StillWaiting, ...] = ()
    """The first of the groups and single Pods that wait in both forks, by name."""
    not_judged: tuple[UnjudgedStart, ...] = ()
    """What fits with the change, but may be refused for a reason that ganger cannot check."""
    unread_pods: bool = False
    """Whether only the Pods of some namespaces were read, so that less may be free than is simulated."""
    submitted: tuple[SubmittedJob, ...] = ()
    """The jobs among the manifests of the change."""
    admissions: tuple[WorkloadOutcome, ...] = ()
    """The Workloads that the change affects, if the queues of Kueue were read."""
    jobs: tuple[JobDifference, ...] = ()
    """The affected jobs: `differences`, grouped by job."""
    ended_for_good: tuple[str, ...] = ()
    """The Jobs that fail by the loss of their Pods, and the preempted Pods that have no owner."""
    compared_jobs: int = 0
    """`compared`, counted in jobs."""
    waiting_by_cause: tuple[WaitingForCause, ...] = ()
    """All jobs that wait in both forks. Without `--all-waiting`, 20 different jobs are examined."""
    drain: DrainOutcome | None = None
    """The result of draining nodes. None without a drain."""
    not_watched: tuple[str, ...] | UnsetType = UNSET
    """A sentence for each gap of the record at that time."""
    dry_run: DryRun | UnsetType = UNSET
    """What the API server says of the manifests. Left out for a simulated cluster."""
    next_runs: tuple[BlockedNextRun, ...] = ()
    """The next runs that the change would block. In a dump, only those of CronJobs are tested."""
    untested_next_runs: tuple[str, ...] = ()
    """Sentences about the next runs that were not tested, as after the deadline."""
    assumed: tuple[str, ...] | UnsetType = UNSET
    """Sentences about how the simulation may differ from the cluster. Left out if there are none."""

    @property
    def same(self) -> bool:
        """Return True if the change affects no job, group or Pod."""
        is_affected = self.differences or self.taint_evictions or self.submitted or self.admissions
        if self.drain is not None and self.drain.unfinished:
            return False
        return not (is_affected or any(gang.affected for gang in self.held))


@skipping_damage()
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
    pod_dry_run: PodDryRun | None = None,
    skipped: Sequence[Mapping[str, Any]] = (),
) -> WhatIf:
    """Compare what happens with and without `change`, from the moment `at` (None: now) on.

    Later requests in the log are made again in both forks. Batches are not split: a moment within a batch is
    moved to its end. The forks run for `span_us` microseconds, or until nothing is due. The answer is
    incomplete if this takes too long or `unwanted` returns True. Nothing is appended to the log of `parent`.
    With `save`, the changed fork is saved as a stream with that name. Raises Expired for the future,
    StreamNotEmpty, BadRequest for an invalid name, and any error of `change`.

    Node changes are applied last; they raise NotFound for an unknown node, and BadRequest for an endless
    drain. `all_waiting` lifts the limit on how many waiting jobs are diagnosed. `unknown` are the submitted
    jobs that `change` leaves out, since ganger does not know their kinds. `dry_run` is what the API server
    reported about the manifests. `pod_dry_run` admits the Pods of the jobs among them. `skipped` are the
    manifests that `change` does not apply, such as CRDs.
    """
    nodes.validate_new_node_count()
    ends = time.monotonic() + deadline_s
    turns = count()

    def is_past_deadline() -> bool:
        return time.monotonic() > ends or unwanted()

    def may_submit() -> bool:
        """Return whether there is time for one more job. The first job is always checked."""
        return next(turns) == 0 or not is_past_deadline()

    if save is not None:
        _validate_new_stream_name(parent, save)
    moment = _moment_of_fork(parent, head := parent.log.head(), at)
    damage = _first_damage_after(parent, moment, span_us)
    if damage is not None:  # the later requests cannot be repeated, so the simulation ends there
        skip_or_raise(damage)
        head = LogHead(damage.position - 1, b"", parent.state_at(damage.position - 1).at)
        span_us = max(head.at - moment.now, 0)
    without, changed = forks = create_forks(parent, moment, 2, head=head.position)
    for fork in forks:
        count_succeeded_members(fork)
    trackers = [OutcomeTracker(fork) for fork in forks]
    start, outcomes = without.clock.now(), list(change(changed.cluster))
    of_nodes, daemons = nodes.apply_to_cluster(changed.cluster)
    outcomes += of_nodes
    drain = Drain(changed, without.state, set(nodes.drain))
    single_pods = admit_new_objects(without, changed, outcomes, dry_run.accepted, may_submit)
    kueue = (
        AdmissionComparison(without, changed, outcomes, pod_dry_run)
        if AdmissionComparison.is_kueue_involved(changed, outcomes)
        else None
    )
    queued = kueue.evict_and_admit(may_submit) if kueue else {}
    released = list(resubmit_blocked_jobs(without, changed, outcomes, queued, is_past_deadline))
    submissions = [
        *submit_changed_jobs(without, changed, outcomes, queued, pod_dry_run, may_submit),
        *single_pods,
    ]
    edited = {outcome.key for outcome in outcomes if outcome.kind is NODE} & changed.state.node_records.keys()
    evictions = tuple(evictions_by_new_taints(without.state, changed.state, sorted(edited)))
    is_configured = any(outcome.kind is CONFIGURATION for outcome in outcomes)
    apply_policies(forks, nodes.drain, configured=changed if is_configured else None)
    until = None if span_us is None else start + span_us

    recorded, complete = None, True
    if moment.position < head.position:
        stop = head.at if until is None else min(head.at, until)
        complete = _run_forks_with_drain(
            forks, drain, stop, is_past_deadline, attempt_schedule_of(parent, moment.position, head.position)
        )
        recorded = _compare_with_log(parent, forks, stop, head.position)
    complete = complete and _run_forks_with_drain(forks, drain, until, is_past_deadline)
    drained = drain.outcome(is_final=complete and until is None) if nodes.drain else None
    compared = sorted(
        (trackers[0].waiting_or_touched_entities() | trackers[1].waiting_or_touched_entities()) - daemons
    )
    differences = list(_outcome_differences(compared, *trackers))
    if save is not None:
        save_fork(changed, save)
    if kueue and recorded:
        kueue.decide_again()
    logged = parent.state_at(recorded.until.position) if recorded else without.state
    stopped = jobs_still_without_pods(released, Case(parent, logged, without.clock.now(), NO_JOB))
    waiting = WaitingJobs(
        changed,
        {**stopped, **dict.fromkeys(kueue.jobs_still_without_quota() if kueue else ())},
        every=all_waiting,
        late=is_past_deadline,
    )
    unaffected = waiting.waiting_subjects_except({each.entity for each in differences})
    job_of = map_entities_to_jobs({*compared, *unaffected}, forks)
    ended = jobs_ended_for_good(differences, evicted := drained.evicted if drained else (), without)
    assumed = [note for each in outcomes if each.kind is CONFIGURATION for note in each.warnings]
    if _has_uncertain_victims(differences, forks):
        assumed.append(ASSUMED_VICTIMS)
    if kueue and recorded:
        assumed.append(ASSUMED_LATER_ADMISSIONS)
    assumed += _replaced_change_sentences(outcomes, changed.requests.first_edits)
    answer = WhatIf(
        fork=LogMoment(position=moment.position, time=rfc3339_micro(start)),
        until=rfc3339_micro(max(fork.clock.now() for fork in forks)),
        complete=complete and damage is None,
        damaged_at=UNSET if damage is None else damage.position,
        changes=tuple(_describe_request_outcome(outcome) for outcome in outcomes),
        recorded=recorded,
        compared=len(compared),
        differences=tuple(differences),
        below_minimum=tuple(gangs_dropped_below_minimum(without.state, changed.state)),
        taint_evictions=evictions,
        held=tuple(gated_gang_outcomes(without, changed, kueue)),
        admissions=tuple(kueue.workload_outcomes(complete=complete)) if kueue else (),
        still_waiting=tuple(map(waiting.verdict_and_cause_of, unaffected[:_MOST_WAITING])),
        not_judged=tuple(_uncertain_starts(trackers[1])),
        unread_pods=_has_unread_namespaces(without.state),
        jobs=tuple(summarize_effects_by_job(differences, job_of, evicted, waiting, ended)),
        ended_for_good=tuple(sorted(set(ended.values()))),
        compared_jobs=len({job_of[each] for each in compared}),
        waiting_by_cause=tuple(waiting.group_by_cause(unaffected, job_of)),
        drain=drained,
        not_watched=(without.state.observed is not None and describe_gaps_at(parent, start)) or UNSET,
        dry_run=UNSET if without.state.observed is None else dry_run,
        assumed=tuple(assumed) or UNSET,
    )
    jobs = _with_warnings_and_doubts(
        [*(_submission_result(one, changed, job_of, complete=complete) for one in submissions), *unknown],
        outcomes,
        dry_run,
        doubts_by_namespace(changed.state, outcomes),
    )
    unserved = find_unserved_objects(without.state, outcomes, dry_run, skipped)
    jobs = [with_source_doubt(job, without.state, unserved) for job in jobs]
    remedied = _add_remedies_to_blocked_jobs(jobs, submissions, forks, outcomes, is_past_deadline)
    submitted = tuple(replace(job, findings=mark_repeats(job.findings)) for job in remedied)
    ends = min(ends, time.monotonic() + deadline_s * _SHARE_FOR_NEXT_RUNS)
    affected = {each.job for each in answer.jobs}
    blocked, untested = runs_blocked_by_change(parent, moment, forks, outcomes, affected, is_past_deadline)
    answer = replace(answer, submitted=submitted, next_runs=blocked, untested_next_runs=untested)
    if skipped_events():
        answer = replace(answer, not_watched=describe_gaps_at(parent, start))
    return mark_uncertain_starts_unknown(answer)


def mark_uncertain_starts_unknown(result: WhatIf) -> WhatIf:
    """Return `result` with "cannot tell" for starts that depend on unread Pods or a cut-short run."""
    jobs = (job if result.complete else job.with_deadline_exceeded() for job in result.submitted)
    unread = "it fits, but no Pods of other namespaces were read, so the free capacity is not known"
    return replace(
        result,
        submitted=tuple(
            replace(job, starts=None, not_judged=unread) if job.starts and result.unread_pods else job
            for job in jobs
        ),
    )


def _submission_result(
    submission: Submission, changed: Fork, job_of: Mapping[str, str], *, complete: bool
) -> SubmittedJob:
    job = submission.final_result(changed, complete=complete)
    case = submission.case_for_fork(changed)
    view = JobView(submission.ref) if case is None else case.job
    entities = {each.subject for each in view.groups}
    entities.update(f"{POD_GROUP.name}/{pod.group}" if pod.group else pod.subject for pod in view.pods)
    root = None if case is None or case.record is None else root_group_of(case.state, case.record)
    return replace(
        job,
        listed_as=tuple(sorted({job_of.get(each, each) for each in entities} - {job.subject})),
        root_group=UNSET if root is None else root.subject,
    )


def _with_warnings_and_doubts(
    jobs: Iterable[SubmittedJob],
    outcomes: Sequence[RequestOutcome],
    dry_run: DryRun,
    doubts: Mapping[str, str],
) -> list[SubmittedJob]:
    jobs = (
        replace(job, starts=None, not_judged=doubts[job.namespace])
        if job.starts and job.namespace in doubts
        else job
        for job in jobs
    )
    warnings = {f"{each.kind.name}/{each.key}": each.warnings for each in outcomes}
    return [
        replace(job, warnings=(*warnings.get(job.subject, ()), *job.warnings)).with_dry_run(dry_run)
        for job in jobs
    ]


def _add_remedies_to_blocked_jobs(
    jobs: Sequence[SubmittedJob],
    submissions: Sequence[Submission],
    forks: Sequence[Fork],
    outcomes: Sequence[RequestOutcome],
    late: Callable[[], bool],
) -> Iterator[SubmittedJob]:
    """Yield all submitted jobs, adding remedies to the first few that would not start."""
    without, changed = forks
    changes = (each for each in outcomes if each.object is not None and each.change != "unchanged")
    applied, searches = {Ref.parse(f"{each.kind.name}/{each.key}"): each.change for each in changes}, 0
    refined: dict[Hashable, tuple[ShownFinding, ...]] = {}
    for job, submission in zip_longest(jobs, submissions):  # the unknown jobs come last, and have no answer
        if job.starts is not False or job.would_help or (case := submission.case_for_fork(changed)) is None:
            yield job
        elif searches >= _MOST_SEARCHES or late():
            findings = refined.get(_same_findings_key(job), job.findings)
            yield replace(job, findings=findings, would_help_cut_off=True)
        else:
            from ganger.whatif.submitted_remedies import with_remedies

            searches += 1
            key = _same_findings_key(job)
            case = with_case_before_change(without, case)
            job = with_remedies(job, case, before=without.state, applied=applied, late=late)
            refined[key] = job.findings
            if submission.dry_run.is_changed:  # a changed template was tested without that webhook
                job = replace(
                    job, would_help=tuple(one for one in job.would_help if job.subject not in one.subjects)
                )
            yield job


def _same_findings_key(job: SubmittedJob) -> Hashable:
    """Return a key that the jobs of one gang or tree share if the same was found for them."""
    return job.root_group or job.subject, tuple(each.text for each in job.findings)


def _replaced_change_sentences(outcomes: Iterable[RequestOutcome], edits: Mapping[str, int]) -> Iterator[str]:
    for outcome in outcomes:
        subject = f"{outcome.kind.name}/{outcome.key}"
        if subject in edits and outcome.change != "unchanged":
            yield f"The log has an edit of {subject} at {rfc3339(edits[subject])}, which replaces the change"


def _has_uncertain_victims(differences: Iterable[OutcomeDifference], forks: Sequence[Fork]) -> bool:
    """Return True if the answer shows a preemption for which the real scheduler may choose other victims."""
    for difference in differences:
        for fork, outcome in zip(forks, (difference.without, difference.changed), strict=True):
            victims = () if outcome is None else outcome.evicted
            preemptors = (fork.state.group_of(each.preemptor) for each in victims)
            if may_choose_other_victims(fork.state, preemptors):
                return True
    return False


def _has_unread_namespaces(state: State) -> bool:
    """Return True if the Pods of some namespaces may not have been read.

    A hand-written cluster (no creation times) may list only the Namespaces of its Pods and still be complete.
    """
    listed = state.other_objects.get(NAMESPACE.name, {})
    is_made_up = not any(each.created_us for each in listed.values())
    is_alone = listed.keys() == {pod.namespace for pod in state.pods.values()}
    return lacks_other_namespaces(state, for_certain=is_made_up and is_alone)


def _moment_of_fork(parent: Cluster, head: LogHead, at: moments.Moment | None) -> moments.Moment:
    moment = at or moments.Moment(head.position, max(present_time(parent), head.at))
    if moment.position > head.position:
        raise Expired(f"position {moment.position} is in the future: the log ends at {head.position}")
    with left_out_if_unreadable():
        return moment._replace(position=batch_boundary_after(parent.log, moment.position))
    return moment


def _first_damage_after(parent: Cluster, moment: moments.Moment, span_us: int | None) -> DamagedEvent | None:
    """Return the first damage among the events that a simulation from `moment` on has to repeat."""
    last = moment.position + _MOST_REPEATED_EVENTS
    if span_us is not None:
        last = min(last, parent.log.position_at(moment.now + span_us))
    try:
        deque(parent.log.read(moment.position, last), maxlen=0)
    except DamagedEvent as damage:
        return parent.with_unreadable_span(damage)
    return None


def _run_forks_with_drain(
    forks: Sequence[Fork],
    drain: Drain,
    until: int | None,
    late: Callable[[], bool],
    pace: AttemptSchedule | None = None,
) -> bool:
    """Run the forks, evicting Pods whenever the drain can proceed; return False on timeout."""
    drain.evict_allowed_pods()
    while run_forks_in_lockstep(
        forks, pace=pace, until=until, is_past_deadline=late, should_stop=drain.can_evict_now
    ):
        if not drain.evict_allowed_pods():
            return True
    return False


def _uncertain_starts(changed: OutcomeTracker) -> Iterator[UnjudgedStart]:
    for entity in sorted(changed.waiting_or_touched_entities()):
        if unread := changed.unread_kinds_for(entity):
            yield UnjudgedStart(entity=entity, unread=unread)
        elif said := changed.unmodelled_reasons_for(entity):
            yield UnjudgedStart(entity=entity, unread=(), said=said)


def strip_version_fields(manifests: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return `manifests` without `resourceVersion` and `uid`.

    People edit what `kubectl get -o yaml` has printed. Its resourceVersion is that of their own cluster, and
    means nothing in a copy.
    """
    return [_without_version_fields(manifest) for manifest in manifests]


def _without_version_fields(manifest: Mapping[str, Any]) -> dict[str, Any]:
    metadata = manifest.get("metadata")
    if not isinstance(metadata, dict):
        return dict(manifest)
    kept = {name: value for name, value in metadata.items() if name not in _VERSION_FIELDS}
    return {**manifest, "metadata": kept}


def _validate_new_stream_name(parent: Cluster, name: str) -> None:
    if not CLUSTER_NAME.fullmatch(name):
        raise BadRequest(f'save: Invalid value: "{name}": {CLUSTER_NAME_RULE}')
    position = EventLog(parent.log.store, name).head().position
    if position:
        raise StreamNotEmpty(name, position, advice="use another name for `save`")


def _describe_request_outcome(outcome: RequestOutcome) -> str:
    return f"{outcome.kind.name}{f'/{outcome.key}' if outcome.key else ''} {outcome.change}"


def _compare_with_log(parent: Cluster, forks: Sequence[Fork], stop: int, last: int) -> ComparedWithLog:
    """Compare the unchanged fork with the log of `parent` at the time `stop`, up to the position `last`."""
    without, changed = forks
    position = min(parent.log.position_at(stop), last)
    log = parent.state_at(position)
    return ComparedWithLog(
        until=LogMoment(position=position, time=rfc3339_micro(stop)),
        requests=len(without.requests.made),
        dropped=len(without.requests.made - changed.requests.made),
        elsewhere=tuple(_pods_moved_from_logged_node(log, without.state, stop)),
        without_end=tuple(
            sorted({key for fork in forks for key in fork.requests.pods_with_unknown_run_time})
        ),
    )


def _pods_moved_from_logged_node(log: State, again: State, now: int) -> Iterator[MovedPod]:
    """Yield the Pods whose node in the replay differs from the log; skips untried and terminating Pods."""
    for key, pod in sorted(log.pods.items()):
        if pod.deletion is not None or log.lane_of(pod, now) is Lane.ACTIVE:
            continue
        here = again.pods.get(key)
        node = None if here is None else here.node
        if node != pod.node:
            yield MovedPod(pod=key, log=pod.node, again=node)


def _outcome_differences(
    entities: Iterable[str], without: OutcomeTracker, changed: OutcomeTracker
) -> Iterator[OutcomeDifference]:
    for entity in entities:
        left, right = without.outcome_of(entity), changed.outcome_of(entity)
        if left != right:
            yield OutcomeDifference(entity=entity, without=left, changed=right)
