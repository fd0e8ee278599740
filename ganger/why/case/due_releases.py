"""The gangs below their minimum that ganger is going to release for a job, if they stay so."""

from ganger.domain.kube.times import LATEST
from ganger.domain.scheduling.gpu.release import releasable_units_for
from ganger.why.case.case import Case


def pods_to_be_released(case: Case) -> tuple[str, ...]:
    """Return the keys of the Pods that a release can evict for this job, now or once it is due."""
    state, waiting = case.state, next(iter(case.job.pending), None)
    entity = None if waiting is None or state.policy is None else state.entity_of(waiting)
    if entity is None:
        return ()
    units = releasable_units_for(state, entity.name, entity.priority, LATEST)
    return tuple(pod.key for unit in units for pod in unit.pods if pod.deletion is None)
