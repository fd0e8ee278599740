"""The search for remedies at the scheduling stage: for a job with all its Pods, or for a Pod or a group."""

from collections.abc import Callable, Collection, Sequence
from functools import partial
from typing import Any, Final

from msgspec import Raw

from ganger.counterfactuals.goal import start_goal_for
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.counterfactuals.search_context import OtherJob, SearchContext
from ganger.counterfactuals.trials import TrialResult
from ganger.counterfactuals.would_help import Finder, HelpfulChanges, find_helpful_changes, waiting_entity
from ganger.domain.errors import Refused
from ganger.domain.events import Payload, PodAssumed, PodBound, PodGroupUpdated, PodUpdated
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.gpu_names import count_gpu_devices
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group, Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.gpu.holds import next_hold_decision
from ganger.domain.state.state import State
from ganger.explaining.misfits.nearly_suitable import suitability_for_pod
from ganger.interpreting.findings.edits import Edit
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.workloads.controllers.free_room import FreeRoom
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy_events
from ganger.trial.setbacks import relies_on_node_recovery
from ganger.trial.trial import Trial, budget_interrupts_cel
from ganger.why.case.case import Case
from ganger.why.case.planned_pods import is_asked_about_whole_job, kueue_node_selector, plan_job_with_all_pods
from ganger.why.case.unhealthy_devices import count_unhealthy_devices
from ganger.why.checks.awaited.ending_jobs import end_sort_key, job_can_end_first, running_job_of
from ganger.why.checks.scheduling.evictions import is_preemption_overdue
from ganger.why.remedies.release_short_gangs import try_releasing_short_gangs, try_waiting_for_release
from ganger.worker.object_views import BuiltInObject, as_admission_object, visible_record_of

_EDITS_FOR_ONE_TRY: Final = 100
"""A fork takes longer with more edits to make, so it uses more of the budget."""
_MAX_HOLD_CANDIDATES: Final = 8
"""So many jobs are tried. Holds go by priority and age, so a later job seldom has one."""


class JobSearch:
    """Searches for changes that get a job's Pods onto nodes.

    The attribute `own` has the keys of the job's Pods if the question is about a whole job. If `case` is an
    edited copy, pass the original as `asked`: other jobs are read from it.
    """

    def __init__(self, case: Case, budget: SearchBudget, asked: Case | None = None) -> None:
        self._case, self._budget, self._asked = case, budget, asked or case
        self.plan = plan = plan_job_with_all_pods(case)
        self.own = (
            {*plan.roles, *(pod.key for pod in case.job.pods)} if is_asked_about_whole_job(case) else set()
        )
        self._goal = Ref.parse(plan.entity.name) if self.own and plan.entity else case.ref
        self._trial = plan.trial
        self._outcome = ""
        if plan.entity is None:
            return
        self._trial = trial = _fork_with_published_policy(plan.trial, plan.entity)
        if case.state.observed is not None and plan.entity.gate is None:
            decision = trial.decide(trial.state.queue.entities[plan.entity.name])
            started = {trial.state.pods[each.pod].group for each in decision.bindings}
            starts_only_siblings = bool(started) and started <= case.sibling_groups
            self._outcome = "unschedulable" if starts_only_siblings else decision.attempt.outcome

    @property
    def lacks_nodes(self) -> bool:
        """Return True if the job has pending Pods that would not be placed even with no job ahead."""
        return self.plan.entity is not None and self._outcome != "scheduled"

    def preempt_others_remedy(self) -> Remedy | None:
        """Return the remedy `--preempt-others` if the job starts only with it. Raises `BudgetExhausted`."""
        if not (self._case.state.schedules and self._outcome == "unschedulable"):
            return None
        return try_preempt_others(
            self._trial, self._goal.kind, self._goal.key, self._budget, self._case.sibling_groups
        )

    def release_short_gangs_remedy(self) -> Remedy | None:
        """Return the remedy `releaseShortGangAfter` if ganger schedules the job, and it starts only so."""
        if self._case.state.is_observe_only or self._outcome != "unschedulable":
            return None
        return try_releasing_short_gangs(self._case, self._trial, self._goal, self._budget)

    def wait_for_release_remedy(self) -> Remedy | None:
        """Return the remedy to wait, if the job starts once ganger has released a short gang."""
        return try_waiting_for_release(self._case, self._trial, self._goal, self._budget)

    def find_changes(self, *only: Finder) -> HelpfulChanges:
        """Return the changes that would start the job now. `only` limits which searches run."""
        return self._search_changes_on_trial(self._trial, only)

    def find_repairs_on(self, later: Case) -> HelpfulChanges:
        """Return the changes with which the job starts in `later`, where the other jobs have ended."""
        return self._search_changes_on_trial(plan_job_with_all_pods(later).trial, ())

    def _search_changes_on_trial(self, trial: Trial, only: tuple[Finder, ...]) -> HelpfulChanges:
        before_jobs_end = None if trial is self._trial else self._trial.state
        may_preempt = not is_preemption_overdue(self._asked)
        if not may_preempt:
            trial = _fork_without_preemption(trial, self._goal.kind, self._goal.key)
        found = search_changes_on(
            trial,
            self._goal.kind,
            self._goal.key,
            self._budget,
            job=self.own,
            siblings=self._case.sibling_groups,
            imposed=kueue_node_selector(self._case),
            job_of=partial(other_job_of, self._asked),
            only=only,
            before_jobs_end=before_jobs_end,
            unhealthy_nodes=self._nodes_with_unhealthy_devices,
        )
        if may_preempt:
            return found
        return found._replace(changes=tuple(each for each in found.changes if not each.evicts))

    def _nodes_with_unhealthy_devices(self) -> set[str]:
        """Return the nodes that the job may use, and where a device of a kind that it requests has failed."""
        case = self._case
        nodes: set[str] = set()
        if case.state.observed is None:
            return nodes  # a simulated device does not fail
        room = FreeRoom(case.state)
        for shape, pod in {pod.spec.shape: pod for pod in self.plan.pods}.items():
            eligible = room.eligible_nodes(pod)
            for resource, _ in shape.requests:
                nodes.update(count_unhealthy_devices(case, resource, eligible))
        return nodes


def other_job_of(case: Case, pod: Pod) -> OtherJob:
    ref = running_job_of(case, pod)
    pods = case.for_other_job(ref).job.pods
    return OtherJob(
        ref.subject, pods, partial(job_can_end_first, case, ref), partial(end_sort_key, case, ref)
    )


# The search for changes that would start a Pod or a group. Each is tested on a Trial.


def search_changes_on(
    trial: Trial,
    kind: str,
    key: str,
    budget: SearchBudget,
    *,
    job: Collection[str] = (),
    siblings: Collection[str] = (),
    imposed: Collection[tuple[str, str]] = (),
    job_of: Callable[[Pod], OtherJob],
    only: Sequence[Finder] = (),
    before_jobs_end: State | None = None,
    unhealthy_nodes: Callable[[], Collection[str]] = tuple,
) -> HelpfulChanges:
    """Search for changes that would start a pending Pod or group on a cluster copy, left unchanged.

    For a question about a whole job, `job` has the keys of its Pods: no change removes these, and they are
    recreated without delay. `imposed` has the nodeSelector entries that the job's queue adds. `only` limits
    which searches run. A start of the PodGroups `siblings` is not enough.
    """
    state = trial.state

    def stored_manifest(of: str, name: str) -> dict[str, Any]:
        record = visible_record_of(state, of, name)
        assert record is not None, "the search asks for existing objects only"
        assert not isinstance(record, BuiltInObject), (
            "the search does not ask for PriorityClasses of the system"
        )
        return dict(as_admission_object(record, trial.manifest_at(record.manifest)))

    makers = OwnerLookup(trial.manifests_at, {})

    def workload_of(pod: Pod) -> str | None:
        return f"{kind}/{key}" if pod.key in job else makers.owners_of(pod).job_subject(pod.namespace)

    if (entity := waiting_entity(state, kind, key)) is None:
        return HelpfulChanges()
    goal, pods = start_goal_for(state, kind, key, siblings), state.pending_pods_of(entity)
    largest = max(pods, key=lambda pod: count_gpu_devices(pod.spec.shape.requests), default=None)
    suitability = suitability_for_pod(state, largest, trial.now)

    def try_edits(edits: Sequence[Edit]) -> TrialResult:
        budget.spend(1 + len(edits) // _EDITS_FOR_ONE_TRY)
        changed = trial.fork()
        try:
            changed.edit(edits, at_once=bool(job))
        except Refused:
            return TrialResult(started=False)
        evicted = changed.run(goal, budget)
        payloads = changed.payloads[len(trial.payloads) :]
        if evicted is None or relies_on_node_recovery(state, changed.state, entity, payloads):
            return TrialResult(started=False)
        nodes = {each.pod: each.node for each in payloads if isinstance(each, PodBound | PodAssumed)}
        wastes_gpus = suitability is not None and suitability.is_any_not_meant(set(nodes.values()))
        placed = sum(
            changed.state.pods[key].group not in siblings for key in nodes if key in changed.state.pods
        )
        return TrialResult(True, evicted, wastes_gpus, placed)

    with budget_interrupts_cel(budget):
        return find_helpful_changes(
            SearchContext(
                state,
                entity,
                stored_manifest,
                makers,
                workload_of,
                job_of,
                imposed,
                before_jobs_end,
                unhealthy_nodes,
            ),
            try_edits,
            budget,
            only,
        )


def try_preempt_others(
    trial: Trial, kind: str, key: str, budget: SearchBudget, siblings: Collection[str] = ()
) -> Remedy | None:
    """Return the remedy `--preempt-others` if the object starts only with it. Raises `BudgetExhausted`."""
    state = trial.state
    if state.observed is None or all(map(state.may_evict, state.pods.values())):
        return None
    if waiting_entity(state, kind, key) is None:
        return None
    budget.spend()
    allowed = trial.fork().apply_events(
        state.observed.scheduler_change_events(state.schedules, evicts_others=True)
    )
    goal = start_goal_for(allowed.state, kind, key, siblings)
    if (evicted := allowed.run(goal, budget)) is None:
        return None
    if all(state.may_evict(state.pods[pod]) for pod in evicted if pod in state.pods):
        return None
    if trial.fork().run(goal, budget) is not None:
        return None
    return Remedy(
        kind=Fix.PREEMPT_OTHERS, phrase=("run ganger schedule with --preempt-others",), evicts=evicted
    )


def _fork_without_preemption(trial: Trial, kind: str, key: str) -> Trial:
    """Fork the Trial, and give the waiting Pod or group the preemptionPolicy Never."""
    state = trial.state
    if (entity := waiting_entity(state, kind, key)) is None:
        return trial

    def never_preempting(record: Pod | Group) -> Raw:
        manifest = trial.manifest_at(record.manifest)
        return Raw(canonical_json({**manifest, "spec": {**manifest["spec"], "preemptionPolicy": "Never"}}))

    events: list[Payload] = [
        PodUpdated(key=pod.key, group=pod.group, node=None, object=never_preempting(pod))
        for pod in state.pending_pods_of(entity)
    ]
    if not entity.is_pod:
        leaves = (state.groups[each] for each in state.leaf_group_keys(entity.kind, entity.key))
        events += (PodGroupUpdated(key=each.key, object=never_preempting(each)) for each in leaves)
    return trial.fork().apply_events(events)


def _fork_with_published_policy(original: Trial, goal: Entity) -> Trial:
    """Fork the Trial, enabling the policy `gpu` and its node holds if the job's scheduler uses it.

    Without the store of `ganger schedule`, holds are recomputed from the settings published on its Lease.
    """
    state, pod = original.state, next(original.state.pending_pods_of(goal), None)
    if pod is None or not published_policy_events(state, pod.spec.scheduler):
        return original.fork()
    trial = original.with_published_policy(pod.spec.scheduler)
    if (same := trial.state.queue.entities.get(goal.name)) is None or same.gate != goal.gate:
        return original.fork()  # ganger schedule groups or gates these Pods in another way
    ready = (each for each in trial.state.queue.entities.values() if each.gate is None)
    for entity in sorted(ready, key=lambda each: (-each.priority, each.timestamp, each.arrival))[
        :_MAX_HOLD_CANDIDATES
    ]:
        attempt = trial.decide(trial.state.queue.entities[entity.name]).attempt
        if attempt.outcome == "unschedulable":
            held = next_hold_decision(trial.apply_events([attempt]).state, trial.now, trial.decide)
            if held is not None and held.attempt.outcome == "unschedulable":
                trial.apply_events(held.payloads)
    return trial
