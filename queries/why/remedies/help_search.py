"""The search for changes that would start a Pod or a group. Each is tested on a Trial."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from ganger.domain.counterfactuals.goal import goal_for
from ganger.domain.counterfactuals.search_budget import SearchBudget
from ganger.domain.counterfactuals.trials import TrialResult
from ganger.domain.counterfactuals.would_help import HelpfulChanges, waiting_entity, what_helps
from ganger.domain.errors import Refused
from ganger.domain.findings.edits import Edit
from ganger.domain.findings.finding import Remedy
from ganger.domain.log.events import PodAssumed, PodBound
from ganger.domain.state.objects import Pod
from ganger.live.jobs.owners import owner_of
from ganger.queries.why.trial.deadlines import interrupted_by
from ganger.queries.why.trial.trial import Trial
from ganger.worker.object_views import SystemClass, as_stored, visible_of


def help_on(
    trial: Trial,
    kind: str,
    key: str,
    budget: SearchBudget,
    *,
    job: Collection[str] = (),
    imposed: Collection[tuple[str, str]] = (),
) -> HelpfulChanges:
    """Changes that would start the object, which waits on `trial`. That stays as it is.

    `job` has the keys of all Pods of its job, if that was asked about. No change takes them away, and their
    controller lets them go when they are made anew. `imposed` are the entries that its queue puts into their
    nodeSelector.
    """
    state = trial.state

    def stored(of: str, name: str) -> Mapping[str, Any]:
        record = visible_of(state, of, name)
        assert record is not None, "the search asks for existing objects only"
        assert not isinstance(record, SystemClass), (
            "the search does not ask for PriorityClasses of the system"
        )
        return as_stored(record, trial.manifest_at(record.manifest))

    if not state.queue.entities:
        return HelpfulChanges()
    goal, own = goal_for(state, kind, key), waiting_entity(state, kind, key)
    start_anyway: set[str] = set()

    def fork(edits: Sequence[Edit]) -> TrialResult:
        budget.spend()
        changed = trial.fork()
        try:
            changed.edit(edits, at_once=bool(job))
        except Refused:
            return TrialResult(started=False)
        evicted = changed.run(goal, budget)
        happened = changed.payloads[len(trial.payloads) :]
        bound = {each.pod for each in happened if isinstance(each, PodBound | PodAssumed)}
        if not edits:
            start_anyway.update(bound)
        others = (pod for pod in bound - start_anyway if pod in state.pods)
        contested = any(state.entity_of(state.pods[pod]) is not own for pod in others)
        return TrialResult(evicted is not None, evicted or (), contested, changed.line or 0)

    def workload_of(pod: Pod) -> str | None:
        return f"{kind}/{key}" if pod.key in job else owner_of(trial.manifest_at(pod.manifest)["metadata"])

    with interrupted_by(budget):
        return what_helps(
            state, kind, key, stored=stored, workload_of=workload_of, fork=fork, imposed=imposed
        )


def preempting_others(trial: Trial, kind: str, key: str, budget: SearchBudget) -> Remedy | None:
    """`--preempt-others`, if the object, which is refused on `trial`, starts with it. Raises CutOff."""
    state = trial.state
    if state.observed is None or all(map(state.may_evict, state.pods.values())):
        return None
    budget.spend()
    allowed = trial.fork().assume(state.observed.handed_to(state.schedules, evicts_others=True))
    evicted = allowed.run(goal_for(allowed.state, kind, key), budget)
    if not evicted or all(state.may_evict(state.pods[pod]) for pod in evicted if pod in state.pods):
        return None
    return Remedy(kind="preemptOthers", phrase=("run ganger schedule with --preempt-others",), evicts=evicted)
