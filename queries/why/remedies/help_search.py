"""The search for changes that would start a Pod or a group. Each is tested on a Trial."""

from collections.abc import Collection, Iterable, Sequence
from functools import cached_property
from typing import Any, Final

from ganger.domain.counterfactuals.goal import Goal, goal_for
from ganger.domain.counterfactuals.rivals import Rivalry, Rivals, rivals_of
from ganger.domain.counterfactuals.search_budget import SearchBudget
from ganger.domain.counterfactuals.search_context import SearchContext
from ganger.domain.counterfactuals.trials import TrialResult
from ganger.domain.counterfactuals.would_help import HelpfulChanges, waiting_entity, what_helps
from ganger.domain.errors import Refused
from ganger.domain.findings.edits import Edit
from ganger.domain.findings.finding import Remedy
from ganger.domain.log.events import PodAssumed, PodBound, PodEvicted
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import Entity
from ganger.domain.state.refused import Demand
from ganger.live.jobs.owners import owner_of
from ganger.queries.why.trial.deadlines import interrupted_by
from ganger.queries.why.trial.setbacks import relies_on_healing
from ganger.queries.why.trial.trial import Trial
from ganger.worker.object_views import SystemClass, as_stored, visible_of

_RIVALS_FOR_ONE_TRY: Final = 250
_EDITS_FOR_ONE_TRY: Final = 100
"""A fork takes longer with more rivals to wake and more edits to make, so it uses more of the budget."""


def help_on(
    trial: Trial,
    kind: str,
    key: str,
    budget: SearchBudget,
    *,
    job: Collection[str] = (),
    imposed: Collection[tuple[str, str]] = (),
    incoming: Iterable[Demand] = (),
    only_nodes: bool = False,
) -> HelpfulChanges:
    """Changes that would start the object, which waits on `trial`. That stays as it is.

    `job` has the keys of all Pods of its job, if that was asked about. No change takes them away, and their
    controller lets them go when they are made anew. `imposed` are the entries that its queue puts into their
    nodeSelector. `incoming` are rivals that do not exist yet. With `only_nodes`, no other change is searched.
    """
    state = trial.state

    def stored(of: str, name: str) -> dict[str, Any]:
        record = visible_of(state, of, name)
        assert record is not None, "the search asks for existing objects only"
        assert not isinstance(record, SystemClass), (
            "the search does not ask for PriorityClasses of the system"
        )
        return dict(as_stored(record, trial.manifest_at(record.manifest)))

    def workload_of(pod: Pod) -> str | None:
        return f"{kind}/{key}" if pod.key in job else owner_of(trial.manifest_at(pod.manifest)["metadata"])

    if (own := waiting_entity(state, kind, key)) is None:
        return HelpfulChanges()
    rivals = rivals_of(state, own, incoming)
    fork = _Forks(trial, goal_for(state, kind, key), rivals, budget, at_once=bool(job))
    with interrupted_by(budget):
        context = SearchContext(state, own, rivals, stored, workload_of, imposed)
        return what_helps(context, fork, only_nodes=only_nodes)


class _Forks:
    """The TrialFork of one search."""

    def __init__(
        self, trial: Trial, goal: Goal, rivals: Rivals, budget: SearchBudget, *, at_once: bool
    ) -> None:
        self._trial, self._goal, self._rivals, self._budget = trial, goal, rivals, budget
        self._at_once = at_once
        self._start_anyway: set[str] = set()

    def __call__(self, edits: Sequence[Edit]) -> TrialResult:
        rivals, goal = self._rivals, self._goal
        self._budget.spend(1 + rivals.entities // _RIVALS_FOR_ONE_TRY + len(edits) // _EDITS_FOR_ONE_TRY)
        changed = self._trial.fork()
        try:
            changed.edit(edits, at_once=self._at_once)
        except Refused:
            return TrialResult(started=False)
        own = waiting_entity(changed.state, goal.kind, goal.key)
        if own is None or not rivals.demands or (rivals.is_simulated and not rivals.is_long):
            return self._run(changed, edits)
        rivalry = Rivalry(changed.state, own, rivals)
        if not (rivalry.can_count and rivalry.fits_alone()):
            return self._run(changed, edits)  # a preemption or a deletion may still make room
        if rivalry.fits_in_any_order():
            return self._run(changed.with_only(own.name), edits)
        if rivals.is_simulated:
            return self._run(changed, edits)
        # The free capacity is enough only in a lucky order. Only its own victims make room that is the job's.
        if own.priority > self._lowest_priority and (result := self._run(changed, edits)).evicted:
            return result
        return TrialResult(started=False, contested=True)

    @cached_property
    def _lowest_priority(self) -> int:
        running = (
            pod for pod in self._trial.state.pods.values() if pod.node is not None and not pod.terminal
        )
        return min((pod.spec.priority for pod in running), default=0)

    @cached_property
    def _preempt_anyway(self) -> set[str]:
        """The entities that evict Pods without any change."""
        unchanged = self._trial.fork()
        unchanged.run(self._goal, self._budget)
        return {each.preemptor for each in _evictions(unchanged, self._trial)}

    def _victims(self, changed: Trial, own: Entity | None) -> tuple[str, ...]:
        """The Pods that the job evicts on `changed`, and those that others evict only after the change."""
        name = None if own is None else own.name
        return tuple(
            each.pod
            for each in _evictions(changed, self._trial)
            if each.preemptor == name or each.preemptor not in self._preempt_anyway
        )

    def _run(self, changed: Trial, edits: Sequence[Edit]) -> TrialResult:
        state, goal = self._trial.state, self._goal
        started = changed.run(goal, self._budget) is not None
        happened = changed.payloads[len(self._trial.payloads) :]
        bound = {each.pod for each in happened if isinstance(each, PodBound | PodAssumed)}
        if not edits:
            self._start_anyway.update(bound)
        own = waiting_entity(state, goal.kind, goal.key)
        if own is not None and relies_on_healing(state, changed.state, own, happened):
            return TrialResult(started=False)
        others = (state.pods[pod] for pod in bound - self._start_anyway if pod in state.pods)
        contested = any(state.entity_of(pod) is not own for pod in others)
        victims = self._victims(changed, own) if started else ()
        return TrialResult(started, victims, contested, changed.line or 0)


def _evictions(fork: Trial, origin: Trial) -> list[PodEvicted]:
    """The evictions on `fork` since it was forked from `origin`."""
    return [each for each in fork.payloads[len(origin.payloads) :] if isinstance(each, PodEvicted)]


def preempting_others(trial: Trial, kind: str, key: str, budget: SearchBudget) -> Remedy | None:
    """`--preempt-others`, if the object, which is refused on `trial`, starts only with it. Raises CutOff."""
    state = trial.state
    if state.observed is None or all(map(state.may_evict, state.pods.values())):
        return None
    if (own := waiting_entity(state, kind, key)) is None:
        return None
    budget.spend()
    allowed = trial.fork().assume(state.observed.handed_to(state.schedules, evicts_others=True))
    if allowed.run(goal := goal_for(allowed.state, kind, key), budget) is None:
        return None
    evicted = tuple(each.pod for each in _evictions(allowed, trial) if each.preemptor == own.name)
    if all(state.may_evict(state.pods[pod]) for pod in evicted if pod in state.pods):
        return None
    if trial.fork().run(goal, budget) is not None:
        return None
    return Remedy(kind="preemptOthers", phrase=("run ganger schedule with --preempt-others",), evicts=evicted)
