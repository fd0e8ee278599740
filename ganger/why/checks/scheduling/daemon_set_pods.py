"""The Pods of DaemonSets for which `ganger schedule` leaves room, seen from outside its store.

Only its own log marks these Pods (`state/pending_daemons.py`). So they are marked on a copy of the cluster.
"""

from ganger.domain.kube.profile import GANGER_SCHEDULER
from ganger.domain.objects import Pod
from ganger.domain.scheduling.nominated_nodes import blocking_daemon_pods
from ganger.interpreting.workloads.jobs.daemon_pods import daemon_wait_events
from ganger.interpreting.workloads.read_kinds.published_policy import published_policy
from ganger.why.case.case import Case
from ganger.why.case.scheduling_unit import SchedulingState


def daemon_pods_in_the_way(case: Case) -> list[Pod]:
    """Return the pending Pods of DaemonSets beside which the job does not fit, although it fits alone."""
    state, unit = case.state, case.unit
    if state.observed is None or not state.is_observe_only or unit is None or unit.entity is None:
        return []
    if unit.scheduling_state is not SchedulingState.FITS or unit.dry_run.opinion is None:
        return []
    scheduler = unit.pods[0].spec.scheduler
    if scheduler != GANGER_SCHEDULER and published_policy(state, scheduler) is None:
        return []
    waits = case.cached_for_all_jobs(
        lambda _: daemon_wait_events(state, case.makers, scheduler), (daemon_wait_events, scheduler)
    )
    if not waits:
        return []
    trial = case.trial().apply_events([*state.observed.scheduler_change_events((scheduler,)), *waits])
    entity = trial.state.queue.entities.get(unit.entity.name)
    if entity is None or entity.gate is not None or trial.decide(entity).bindings:
        return []
    nodes = {each.node for each in unit.dry_run.opinion.decision.bindings}
    found = (pod for pod in blocking_daemon_pods(trial.state, entity.priority) if pod.nominated in nodes)
    return sorted(found, key=lambda pod: pod.key)
