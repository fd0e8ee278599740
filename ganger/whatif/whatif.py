"""What-if: runs two forks of a cluster side by side, one of them with a change, until nothing is due.

ganger applies all manifests, and checks the first job. It then looks at the deadline before each further
job, and between the steps of the simulation. The remaining jobs get "cannot tell", and have no Pods in a
saved copy. A large job, and the summary of the results, can end some seconds after the deadline. A server
also stops if its client leaves, unless the copy is to be saved.
"""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import UNSET
from msgspec.structs import replace

from ganger.advising.not_judged import ASSUMED_VICTIMS, may_choose_other_victims
from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import NAMESPACE
from ganger.domain.kube.times import rfc3339, rfc3339_micro
from ganger.domain.state.state import State
from ganger.history.gaps import describe_gaps_at
from ganger.history.times import moments
from ganger.interpreting.admission.configuration.write import CONFIGURATION
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.interpreting.findings.repeats import mark_repeats
from ganger.interpreting.workloads.read_scope import describe_plugins_on_pseudonyms, lacks_other_namespaces
from ganger.store.errors import StreamNotEmpty
from ganger.store.log_reader import LogReader
from ganger.store.skipped_damage import skipped_events, skipping_damage
from ganger.whatif.affected_jobs import (
    OutcomeDifference,
    jobs_ended_for_good,
    jobs_of,
    summarize_effects_by_job,
)
from ganger.whatif.answer import ChangedObject, WhatIf, mark_uncertain_starts_unknown
from ganger.whatif.applied_gangs import doubts_by_namespace
from ganger.whatif.apply_manifests import is_new_check
from ganger.whatif.blocked_runs import runs_blocked_by_change
from ganger.whatif.changed_forks import fork_twice, react_to_change, skip_first_configuration
from ganger.whatif.forking.fork_jobs import RunKey, fold_jobs
from ganger.whatif.forking.forks import Fork, save_fork
from ganger.whatif.forking.outcomes import ForkOutcomes
from ganger.whatif.gangs_below_minimum import (
    gangs_dropped_below_minimum,
)
from ganger.whatif.gated_gangs import gated_gang_outcomes
from ganger.whatif.kueue_admissions import ASSUMED_LATER_ADMISSIONS
from ganger.whatif.namespace_totals import totals_by_namespace
from ganger.whatif.node_changes import NO_NODE_CHANGES, NodeChanges
from ganger.whatif.refusals_in_namespace import NamespaceRefusals
from ganger.whatif.simulation import Simulation
from ganger.whatif.source_doubts import find_unserved_objects, with_source_doubt
from ganger.whatif.still_waiting import WaitingJobs, jobs_still_without_pods
from ganger.whatif.submitted_jobs import NOT_ASKED, DryRun, SubmittedJob
from ganger.whatif.submitted_results import (
    add_remedies_to_blocked_jobs,
    submission_result,
    with_one_verdict_per_gang,
    with_warnings_and_doubts,
)
from ganger.why.case.case import NO_JOB, Case
from ganger.why.submitted.pod_dry_run import PodDryRun
from ganger.worker.batch import RequestOutcome
from ganger.worker.cluster import CLUSTER_NAME, CLUSTER_NAME_RULE, Cluster
from ganger.worker.cluster_view import ClusterView

DEADLINE_S = 30.0
"""The default time limit."""

_MOST_WAITING: Final = 5
_SHARE_FOR_NEXT_RUNS: Final = 1 / 3
"""The part of the time limit that the test of next runs may use."""
_VERSION_FIELDS: Final = ("resourceVersion", "uid")

Change = Callable[[Cluster], Sequence[RequestOutcome]]
"""A function that applies the user's changes to a cluster."""


@skipping_damage()
def whatif(
    parent: ClusterView,
    change: Change,
    *,
    at: moments.Moment | None = None,
    configures: bool = False,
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
    manifests that `change` does not apply, such as CRDs. `configures` says that `change` configures the
    scheduler, so that the forks must begin after the log's first configuration.
    """
    nodes.validate_new_node_count()
    ends = time.monotonic() + deadline_s

    def is_past_deadline() -> bool:
        return time.monotonic() > ends or unwanted()

    if save is not None:
        _validate_new_stream_name(parent, save)
    if configures and at is not None:
        at = skip_first_configuration(parent, at)
    moment, head, forks = fork_twice(parent, at)
    without, changed = forks
    results = [ForkOutcomes(fork) for fork in forks]
    folds = [each.jobs for each in results]
    start, outcomes = without.clock.now(), list(change(changed.cluster))
    of_nodes, daemons = nodes.apply_to_cluster(changed.cluster)
    outcomes += of_nodes
    refusals = NamespaceRefusals(without, changed, _namespaces_of(outcomes, unknown))
    drain, submissions, released, kueue, evictions = react_to_change(
        forks, outcomes, is_past_deadline, drained=nodes.drain, dry_run=dry_run, pod_dry_run=pod_dry_run
    )
    until = None if span_us is None else start + span_us

    complete, recorded, damage = Simulation(parent, forks, drain, is_past_deadline).run(head, until)
    fold_jobs(folds, ignored=daemons)
    job_of = folds[0].names | folds[1].names
    is_final = complete and until is None and damage is None
    drained = drain.outcome(job_of, is_final=is_final) if nodes.drain else None
    compared = sorted({entity for fold in folds for entity in fold.jobs if entity.subject not in daemons})
    differences = list(_outcome_differences(compared, *results))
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
    unaffected = waiting.waiting_subjects_except({each.entity for each in differences if not each.superseded})
    ended = jobs_ended_for_good(differences, evicted := drained.evicted if drained else (), without)
    assumed = _assumptions(outcomes, differences, forks, has_later_admissions=bool(kueue and recorded))
    objects = tuple(map(_changed_object, outcomes))
    overridden = changed.requests.first_configuration
    answer = WhatIf(
        fork=LogMoment(position=moment.position, time=rfc3339_micro(start)),
        until=rfc3339_micro(max(fork.clock.now() for fork in forks)),
        complete=complete and damage is None,
        damaged_at=UNSET if damage is None else damage.position,
        changes=tuple(f"{each.subject} {each.change}" for each in objects),
        changed_objects=objects,
        configured_until=rfc3339_micro(overridden) if configures and overridden is not None else UNSET,
        recorded=recorded,
        compared=len(compared),
        differences=tuple(differences),
        below_minimum=tuple(gangs_dropped_below_minimum(without.state, changed.state)),
        taint_evictions=evictions,
        held=tuple(gated_gang_outcomes(without, changed, kueue, job_of)),
        admissions=tuple(kueue.workload_outcomes(complete=complete)) if kueue else (),
        still_waiting=tuple(map(waiting.verdict_and_cause_of, unaffected[:_MOST_WAITING])),
        not_judged=tuple(filter(None, map(results[1].doubt_about, compared))),
        unread_pods=_has_unread_namespaces(without.state),
        jobs=tuple(summarize_effects_by_job(differences, folds, evicted, waiting, ended)),
        ended_for_good=tuple(sorted(set(ended.values()))),
        compared_jobs=len({job for entity in compared for job in jobs_of(entity, folds)}),
        namespaces=UNSET if recorded is None else tuple(totals_by_namespace(folds, without.clock.now())),
        waiting_by_cause=tuple(waiting.group_by_cause(unaffected, job_of)),
        drain=drained,
        not_watched=(without.state.observed is not None and describe_gaps_at(parent, start)) or UNSET,
        dry_run=UNSET if without.state.observed is None else dry_run,
        assumed=tuple(assumed) or UNSET,
        cannot_tell=describe_plugins_on_pseudonyms(without.state, changed.state.config) or UNSET,
    )
    jobs = with_warnings_and_doubts(
        [
            *(submission_result(one, without, changed, job_of, complete=complete) for one in submissions),
            *unknown,
        ],
        outcomes,
        dry_run,
        doubts_by_namespace(changed.state, outcomes),
    )
    unserved = find_unserved_objects(without.cluster, outcomes, dry_run, skipped)
    jobs = [with_source_doubt(job, without.state, unserved) for job in jobs]
    jobs = with_one_verdict_per_gang(jobs, submissions, changed)
    remedied = add_remedies_to_blocked_jobs(jobs, submissions, forks, outcomes, is_past_deadline)
    warned = refusals.add_to_undecided(remedied, submissions, dry_run)
    submitted = tuple(replace(job, findings=mark_repeats(job.findings)) for job in warned)
    ends = min(ends, time.monotonic() + deadline_s * _SHARE_FOR_NEXT_RUNS)
    affected = {each.job for each in answer.jobs}
    blocked, untested = runs_blocked_by_change(parent, moment, forks, outcomes, affected, is_past_deadline)
    answer = replace(
        answer,
        submitted=submitted,
        next_runs=blocked,
        untested_next_runs=untested,
        next_runs_cut_off=(bool(untested) and is_past_deadline()) or UNSET,
    )
    if skipped_events():
        answer = replace(answer, not_watched=describe_gaps_at(parent, start))
    return mark_uncertain_starts_unknown(answer)


def _namespaces_of(outcomes: Iterable[RequestOutcome], unknown: Iterable[SubmittedJob]) -> set[str]:
    applied = {each.key.rpartition("/")[0] for each in outcomes if each.object is not None}
    return applied | {job.namespace for job in unknown}


def _assumptions(
    outcomes: Sequence[RequestOutcome],
    differences: Sequence[OutcomeDifference],
    forks: Sequence[Fork],
    *,
    has_later_admissions: bool,
) -> Iterator[str]:
    yield from assumptions_about_configuration(outcomes, forks[1])
    if _has_uncertain_victims(differences, forks):
        yield ASSUMED_VICTIMS
    if has_later_admissions:
        yield ASSUMED_LATER_ADMISSIONS
    for check in (each for each in outcomes if is_new_check(each.kind, each.change)):
        yield f"ganger assumes that the new AdmissionCheck {check.key} becomes active"
    yield from _replaced_change_sentences(outcomes, forks[1].requests.first_edits)


def assumptions_about_configuration(outcomes: Sequence[RequestOutcome], changed: Fork) -> Iterator[str]:
    """Yield what a simulation has ignored of a given configuration, and when the log has replaced it."""
    for outcome in (each for each in outcomes if each.kind is CONFIGURATION):
        yield from outcome.warnings
        if (replaced := changed.requests.first_configuration) is not None:
            yield f"The log configures the scheduler at {rfc3339(replaced)}, which ends this configuration"


def _replaced_change_sentences(outcomes: Iterable[RequestOutcome], edits: Mapping[str, int]) -> Iterator[str]:
    for outcome in outcomes:
        subject = f"{outcome.kind.name}/{outcome.key}"
        if subject in edits and outcome.object is not None and outcome.change != "unchanged":
            when = rfc3339(edits[subject])
            yield f"The log edits or deletes {subject} at {when}, which overrides the simulated change"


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


def _validate_new_stream_name(parent: ClusterView, name: str) -> None:
    if not CLUSTER_NAME.fullmatch(name):
        raise BadRequest(f'save: Invalid value: "{name}": {CLUSTER_NAME_RULE}')
    position = LogReader(parent.log.store, name).head().position
    if position:
        raise StreamNotEmpty(name, position, advice="use another name for `save`")


def _changed_object(outcome: RequestOutcome) -> ChangedObject:
    subject = f"{outcome.kind.name}/{outcome.key}" if outcome.key else outcome.kind.name
    return ChangedObject(subject=subject, change=outcome.change)


def _outcome_differences(
    entities: Iterable[RunKey], without: ForkOutcomes, changed: ForkOutcomes
) -> Iterator[OutcomeDifference]:
    for entity in sorted(entities, key=lambda each: not each.superseded):
        left, right = without.outcome_of(entity), changed.outcome_of(entity)
        if left != right:
            yield OutcomeDifference(
                entity=entity.subject, without=left, changed=right, superseded=entity.superseded or UNSET
            )
