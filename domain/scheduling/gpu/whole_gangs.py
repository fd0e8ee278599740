"""Whole gangs as victims: members above the minimum are evicted singly, and then the gang as a whole.

Below the minimum, the remaining members could do no work. A native PodGroup follows its `disruptionMode`.
Here, a gang with members above its minimum stays in single units; `VictimCosts` knows when all of them must
go.
"""

from collections import Counter
from collections.abc import Iterable, Sequence

from ganger.domain.objects import Group, Pod
from ganger.domain.scheduling.gpu.release import releasable_units_for
from ganger.domain.scheduling.victims import DisruptionUnit, units_below_priority, whole_group_unit
from ganger.domain.state.state import State


def evictable_units(
    state: State, name: str, priority: int, now: int, *, may_preempt: bool = True
) -> list[DisruptionUnit]:
    """Return the Pods and whole gangs that the named job may evict, in any order."""
    units = units_below_priority(state, priority) if may_preempt else []
    released = releasable_units_for(state, name, priority, now) if state.gpu.vacancies else []
    found = (
        replace_pods_with_whole_gangs(state, merge_gangs_at_minimum(state, units), released)
        if units or released
        else []
    )
    return without_stuck_pods(state, found)


def without_stuck_pods(state: State, units: list[DisruptionUnit]) -> list[DisruptionUnit]:
    """`units` without the stuck Pods, which free nothing."""
    if not (stuck := state.gpu.setbacks.stuck):
        return units
    left = (unit._replace(pods=tuple(pod for pod in unit.pods if pod.key not in stuck)) for unit in units)
    return [unit for unit in left if unit.pods]


def merge_gangs_at_minimum(state: State, units: Sequence[DisruptionUnit]) -> list[DisruptionUnit]:
    """Return the victim `units`, with each gang that can lose no member merged into one unit."""
    gangs = _count_pods_by_gang(state, (unit.pods[0] for unit in units if len(unit.pods) == 1))
    whole = [
        root
        for root, members in gangs.values()
        if not any(state.has_minimum(root, {leaf: -1}) for leaf in members)
    ]
    return replace_pods_with_whole_gangs(
        state, units, [whole_group_unit(state, root, root.priority) for root in whole]
    )


def replace_pods_with_whole_gangs(
    state: State, units: Sequence[DisruptionUnit], whole: Iterable[DisruptionUnit]
) -> list[DisruptionUnit]:
    allowed = [unit for unit in whole if all(map(state.may_evict, unit.pods))]
    if not allowed:
        return list(units)
    parts = {pod.key for unit in allowed for pod in unit.pods}
    return [*(unit for unit in units if unit.name not in parts), *allowed]


def _count_pods_by_gang(state: State, pods: Iterable[Pod]) -> dict[str, tuple[Group, Counter[str]]]:
    """Map each third-party gang among `pods` to its root group and the number of those Pods per PodGroup."""
    gangs: dict[str, tuple[Group, Counter[str]]] = {}
    for leaf, count in Counter(pod.group for pod in pods if pod.group is not None).items():
        root = state.chain_to_root(leaf).root
        if root is not None and root.foreign:
            gangs.setdefault(root.subject, (root, Counter()))[1][leaf] = count
    return gangs
