"""Finds remedies, and applies them as a user would."""

from functools import partial

from ganger.counterfactuals.goal import start_goal_for
from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.finding import Remedy
from ganger.trial.editing import apply_edit
from ganger.trial.trial import MAX_TRIAL_US, Trial
from ganger.why.case.case import Case
from ganger.why.remedies.job_search import other_job_of, search_changes_on
from ganger.worker.batch import Request
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker


def starts_after(cluster: Cluster, clock: VirtualClock, kind: str, key: str, proved: Remedy) -> bool:
    """Whether the object starts once a user has made the change."""
    goal = start_goal_for(cluster.state, kind, key)
    (made,) = cluster.execute_requests(
        [Request(lambda batch: [apply_edit(batch, edit) for edit in proved.edits])]
    )
    assert isinstance(made, list), f"the change is refused: {made}"
    worker, end = Worker(cluster), clock.now() + MAX_TRIAL_US
    while not goal.is_reached(cluster.state):
        if not worker.step():
            due = worker.next_due()
            if due is None or due > end:
                return False
            clock.advance_to(due)
    return True


def help_for(cluster, state, kind, key, *, now, budget):
    """The changes that the search finds for the object, which waits in `state`."""
    return changes_on(Trial(cluster, state, now), kind, key, budget)


def changes_on(trial, kind, key, budget, **options):
    case = Case(trial.cluster, trial.state, trial.now, Ref.parse(f"{kind}/{key}"))
    return search_changes_on(trial, kind, key, budget, job_of=partial(other_job_of, case), **options)
