"""Clears changes with which an equal run has started, or that came after the job was given up."""

from collections.abc import Sequence

from ganger.domain.kube.resources import parse_amounts
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.history.lookup.jobs import top_level_job_of
from ganger.interpreting.findings.changes import Action, Change
from ganger.why.blame.larger_pods import request_of
from ganger.why.blame.last_run import start_of_last_equal_run
from ganger.why.blame.past_runs import RunStart
from ganger.why.case.case import Case
from ganger.why.case.kueue.retries import deactivation_time


def has_started_despite(case: Case, changes: Sequence[Change]) -> bool:
    """Whether an equal run has started while all of `changes` were in effect."""
    start = start_of_last_equal_run(case)
    if start is None or not all(comes_before(change, start) for change in changes):
        return False
    arrivals = [at for change in changes if change.action is Action.ROLLED_OUT for _, at in change.rollout]
    if arrivals and case.cluster.log.position_at(max(arrivals)) > start.first_binding:
        return False
    growths = [change for change in changes if change.action is Action.GREW]
    if not growths:
        return True
    then = case.cluster.state_at(start.first_binding)
    return all(_had_its_nodes(case, then, growth) for growth in growths)


def follow_deactivation(case: Case, changes: Sequence[Change]) -> bool:
    """Whether Kueue had given the job up before the first of `changes`."""
    deactivated = deactivation_time(case)
    return deactivated is not None and all(change.at >= deactivated + SECOND for change in changes)


def comes_before(change: Change, start: RunStart) -> bool:
    """Whether a run met a change. A quota or a policy does not stop the Pods that exist already."""
    is_about_nodes = change.kind == "Node" or change.is_of_service
    return change.position < (start.first_binding if is_about_nodes else start.first_creation)


def _had_its_nodes(case: Case, then: State, growth: Change) -> bool:
    """Whether a growth was complete. A run can start during a rollout, or while the new Pods wait."""
    nearby = (pod for pod in then.bound_pods() if pod.namespace == growth.ref.namespace)
    pods = [pod for pod in nearby if top_level_job_of(case.cluster, then, pod) == growth.ref]
    for field in growth.fields:
        resource = str(field.path[-1])
        before = parse_amounts({resource: field.before})[resource]
        pods = [pod for pod in pods if request_of(pod, resource) > before]
    return len(pods) >= growth.pods_before + len(growth.pods)
