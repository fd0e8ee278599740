"""The search for changes that would start a Pod or a group. Each is tested on a Trial."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from ganger.domain.counterfactuals.goal import goal_for
from ganger.domain.counterfactuals.search_budget import SearchBudget
from ganger.domain.counterfactuals.would_help import HelpfulChanges, what_helps
from ganger.domain.errors import Refused
from ganger.domain.findings.edits import Edit
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.live.jobs.owners import owner_of
from ganger.queries.trials.trial import Trial
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import SystemClass, as_stored, visible_of


def help_for(
    cluster: Cluster, state: State, kind: str, key: str, *, now: int, budget: SearchBudget
) -> HelpfulChanges:
    """Changes that would start the object, which waits in `state` of `cluster` at `now`, within `budget`."""
    return help_on(Trial(cluster, state, now), kind, key, budget)


def help_on(
    trial: Trial, kind: str, key: str, budget: SearchBudget, *, job: Collection[str] = ()
) -> HelpfulChanges:
    """Changes that would start the object, which waits on `trial`. That stays as it is.

    `job` has the keys of all Pods of its job, if that was asked about. No change takes them away, and their
    controller lets them go when they are made anew.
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
    goal = goal_for(state, kind, key)

    def fork(edits: Sequence[Edit]) -> tuple[str, ...] | None:
        budget.spend()
        changed = trial.fork()
        try:
            changed.edit(edits, at_once=bool(job))
        except Refused:
            return None
        return changed.run(goal, budget)

    def workload_of(pod: Pod) -> str | None:
        return f"{kind}/{key}" if pod.key in job else owner_of(trial.manifest_at(pod.manifest)["metadata"])

    return what_helps(state, kind, key, stored=stored, workload_of=workload_of, fork=fork)
