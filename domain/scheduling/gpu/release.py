"""Release: a gang that stays below its minimum is evicted for a gang that can use its capacity.

A release is preemption with more possible victims, so nominations and checks are the same. A gang is released
only for a gang of the same or a higher priority. Of gangs that block each other, the youngest is released.

With a duration, `releaseShortGangAfter` applies to every short gang. With `auto`, it applies only where
ganger has caused the harm and the job is known to survive the release.
"""

from collections.abc import Iterator

from ganger.domain.kube.policy import AUTO_RELEASE_AFTER_US, GpuPolicy
from ganger.domain.objects import Group, Pod
from ganger.domain.scheduling.victims import DisruptionUnit, whole_group_unit
from ganger.domain.state.gpu.job_records import is_being_bound, is_preemption_victim
from ganger.domain.state.state import State
from ganger.domain.state.wanted_pods import are_replaced_safely


def times_gangs_become_releasable(state: State, policy: GpuPolicy) -> Iterator[int]:
    return (at for _, at in short_gangs_with_release_time(state, policy))


def releasable_gangs(state: State, now: int) -> list[Group]:
    """Return the root groups of gangs below their minimum for long enough to be evicted, oldest first."""
    policy = state.policy
    found = (
        ()
        if policy is None
        else (root for root, at in short_gangs_with_release_time(state, policy) if at <= now)
    )
    return sorted(found, key=lambda root: root.arrival)


def releasable_units_for(state: State, name: str, priority: int, now: int) -> list[DisruptionUnit]:
    """Return the gangs, long below their minimum, that may be evicted for the entity `name`."""
    roots = releasable_gangs(state, now)
    own = state.group_of(name) if roots and name in state.gpu.vacancies else None
    # At equal priority, a preemptor that is below its minimum itself may release only younger gangs.
    rank = (
        (priority, 0)
        if own is None or state.gpu.vacancies[name].short_us is None
        else (priority, -own.arrival)
    )
    units = (
        whole_group_unit(state, root, root.priority)
        for root in roots
        if (root.priority, -root.arrival) < rank
    )
    return [unit for unit in units if unit.pods and all(map(state.may_evict, unit.pods))]


def is_evicted_as_incomplete_gang(state: State, victim: Pod, now: int) -> bool:
    """Whether `victim` is evicted because its gang is below its minimum, and not for its priority alone."""
    return victim.group is not None and any(
        root.subject == state.entity_name(victim) for root in releasable_gangs(state, now)
    )


def short_gangs_with_release_time(state: State, policy: GpuPolicy) -> Iterator[tuple[Group, int]]:
    if policy.release_short_gang_after_us is not None:
        for name, vacancies in state.gpu.vacancies.items():
            if vacancies.short_us is not None and (root := state.group_of(name)) is not None:
                yield root, vacancies.short_us + policy.release_short_gang_after_us
    elif policy.release_short_gang_auto:
        for name, since_us in state.gpu.short_by_binding.items():
            if since_us is not None and (root := state.group_of(name)) and _is_safe_to_release(state, root):
                yield root, since_us + AUTO_RELEASE_AFTER_US


def _is_safe_to_release(state: State, root: Group) -> bool:
    vacancies = state.gpu.vacancies.get(root.subject)
    is_short = vacancies is not None and vacancies.short_us is not None
    if not is_short or is_being_bound(state, root.subject):  # an open binding may have made it whole
        return False
    pods = list(state.bound_pods_below(root.kind, root.key))
    # A release that has begun goes on, although the Job now counts these Pods as failed.
    return all(map(is_preemption_victim, pods)) or are_replaced_safely(state.read_objects, pods)
