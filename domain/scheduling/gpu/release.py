"""Release: a gang that stays below its minimum is evicted for a gang that can use its capacity.

A release is preemption with more possible victims, so nominations and checks are the same. A gang is released
only for a gang of the same or a higher priority. Of gangs that block each other, the youngest is released.
"""

from collections.abc import Iterator

from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.objects import Group, Pod
from ganger.domain.scheduling.victims import DisruptionUnit, whole_group_unit
from ganger.domain.state.state import State


def times_gangs_become_releasable(state: State, policy: GpuPolicy) -> Iterator[int]:
    return (at for _, at in _short_gangs_with_release_time(state, policy))


def releasable_gangs(state: State, now: int) -> list[Group]:
    """Return the root groups of gangs below their minimum for long enough to be evicted, oldest first."""
    policy = state.policy
    found = (
        ()
        if policy is None
        else (root for root, at in _short_gangs_with_release_time(state, policy) if at <= now)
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


def _short_gangs_with_release_time(state: State, policy: GpuPolicy) -> Iterator[tuple[Group, int]]:
    if policy.release_short_gang_after_us is not None:
        for name, vacancies in state.gpu.vacancies.items():
            if vacancies.short_us is not None and (root := state.group_of(name)) is not None:
                yield root, vacancies.short_us + policy.release_short_gang_after_us
