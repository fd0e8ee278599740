"""The search for changes that would start a Pod or a group. Each is tested on a Trial."""

from collections.abc import Callable, Collection, Sequence
from typing import Any, Final

from ganger.domain.errors import Refused
from ganger.domain.findings.edits import Edit
from ganger.domain.findings.finding import Remedy
from ganger.domain.state.objects import Pod
from ganger.domain.workloads.jobs.owners import owner_of
from ganger.why.counterfactuals.goal import goal_for
from ganger.why.counterfactuals.search_budget import SearchBudget
from ganger.why.counterfactuals.search_context import OtherJob, SearchContext
from ganger.why.counterfactuals.trials import TrialResult
from ganger.why.counterfactuals.would_help import Finder, HelpfulChanges, waiting_entity, what_helps
from ganger.why.trial.deadlines import interrupted_by
from ganger.why.trial.setbacks import relies_on_healing
from ganger.why.trial.trial import Trial
from ganger.worker.object_views import SystemClass, as_stored, visible_of

_EDITS_FOR_ONE_TRY: Final = 100
"""A fork takes longer with more edits to make, so it uses more of the budget."""


def help_on(
    trial: Trial,
    kind: str,
    key: str,
    budget: SearchBudget,
    *,
    job: Collection[str] = (),
    imposed: Collection[tuple[str, str]] = (),
    job_of: Callable[[Pod], OtherJob],
    only: Sequence[Finder] = (),
) -> HelpfulChanges:
    """Changes that would start the object, which waits on `trial`. That stays as it is.

    `job` has the keys of all Pods of its job, if that was asked about. No change takes them away, and their
    controller lets them go when they are made anew. `imposed` are the entries that its queue puts into their
    nodeSelector. With `only`, no other finder is asked.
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
    goal = goal_for(state, kind, key)

    def fork(edits: Sequence[Edit]) -> TrialResult:
        budget.spend(1 + len(edits) // _EDITS_FOR_ONE_TRY)
        changed = trial.fork()
        try:
            changed.edit(edits, at_once=bool(job))
        except Refused:
            return TrialResult(started=False)
        evicted = changed.run(goal, budget)
        if evicted is None or relies_on_healing(
            state, changed.state, own, changed.payloads[len(trial.payloads) :]
        ):
            return TrialResult(started=False)
        return TrialResult(started=True, evicted=evicted)

    with interrupted_by(budget):
        return what_helps(SearchContext(state, own, stored, workload_of, job_of, imposed), fork, budget, only)


def preempting_others(trial: Trial, kind: str, key: str, budget: SearchBudget) -> Remedy | None:
    """`--preempt-others`, if the object, which is refused on `trial`, starts only with it. Raises CutOff."""
    state = trial.state
    if state.observed is None or all(map(state.may_evict, state.pods.values())):
        return None
    if waiting_entity(state, kind, key) is None:
        return None
    budget.spend()
    allowed = trial.fork().assume(state.observed.handed_to(state.schedules, evicts_others=True))
    if (evicted := allowed.run(goal := goal_for(allowed.state, kind, key), budget)) is None:
        return None
    if all(state.may_evict(state.pods[pod]) for pod in evicted if pod in state.pods):
        return None
    if trial.fork().run(goal, budget) is not None:
        return None
    return Remedy(kind="preemptOthers", phrase=("run ganger schedule with --preempt-others",), evicts=evicted)
