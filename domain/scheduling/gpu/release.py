"""Release a short gang: one that stays below its minimum goes for a gang that can use its room.

It is preemption with more victims, so it has the same nominations and the same care. Priority comes first: a
gang is released only for one of its own priority or more. Of gangs that block each other, the youngest goes.
"""

from collections.abc import Iterator

from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.scheduling.victims import DisruptionUnit, whole_unit
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State


def begins_of_releases(state: State, policy: GpuPolicy) -> Iterator[int]:
    return (at for _, at in _short(state, policy))


def releasable(state: State, now: int) -> list[Group]:
    """The roots of the gangs that have been short for long enough, oldest first."""
    policy = state.policy
    found = () if policy is None else (root for root, at in _short(state, policy) if at <= now)
    return sorted(found, key=lambda root: root.arrival)


def released_for(state: State, name: str, priority: int, now: int) -> list[DisruptionUnit]:
    """The gangs that may go for the entity `name` of `priority`."""
    roots = releasable(state, now)
    own = state.group_of(name) if roots and name in state.vacancies else None
    rank = (
        (priority, 0) if own is None or state.vacancies[name].short_us is None else (priority, -own.arrival)
    )
    units = (
        whole_unit(state, root, root.priority) for root in roots if (root.priority, -root.arrival) < rank
    )
    return [unit for unit in units if unit.pods and all(map(state.may_evict, unit.pods))]


def is_released(state: State, victim: Pod, now: int) -> bool:
    """Whether `victim` goes since its gang is short, and not for its priority alone."""
    return victim.group is not None and any(
        root.subject == state.entity_name(victim) for root in releasable(state, now)
    )


def _short(state: State, policy: GpuPolicy) -> Iterator[tuple[Group, int]]:
    """Short gangs, each with the moment from which it may be released."""
    if policy.release_short_gang_after_us is not None:
        for name, lacks in state.vacancies.items():
            if lacks.short_us is not None and (root := state.group_of(name)) is not None:
                yield root, lacks.short_us + policy.release_short_gang_after_us
