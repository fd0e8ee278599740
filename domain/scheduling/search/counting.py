"""Upper bounds, by plain counting, on how often a group fits into each topology domain."""

from collections import Counter
from collections.abc import Callable, Hashable
from typing import Final, NamedTuple

from ganger.domain.scheduling.placements import UndeterminedDomain
from ganger.domain.scheduling.search.demand import narrow_choice
from ganger.domain.scheduling.search.need import Area, PlacementNeed
from ganger.domain.scheduling.search.pod_kinds import PodKinds
from ganger.domain.scheduling.search.steps import Steps

_ANY_NUMBER: Final = 2**40


class _Counts(NamedTuple):
    """A PodGroup needs `needed` of its `members`, with the `certain` ones among them. Both are by kind.

    `least` is the least amount of each resource that the needed members request together.
    """

    needed: int
    members: Counter[int]
    certain: Counter[int]
    least: list[int]


def likeness_of(need: PlacementNeed, kind_of: Callable[[str], int]) -> Hashable:
    """Return a value that is equal for twins: groups that need the same, whatever their names and order.

    `kind_of` maps the key of a Pod to a number that interchangeable Pods share.
    """
    members = Counter((kind_of(pod.key), pod.key in need.required) for pod, _ in need.members)
    children = Counter(likeness_of(child, kind_of) for child in need.children)
    topology_key = need.key
    # Running members tie a group to their topology domain, so groups that run in different ones are no twins.
    running_in = frozenset(member.labels.get(str(topology_key)) for member in need.running)
    return need.needed, topology_key, running_in, frozenset(members.items()), frozenset(children.items())


class Counting:
    """Counts for the groups of one tree. Twins share their number in `twin_numbers`, and their results."""

    def __init__(self, root: PlacementNeed, pods: PodKinds, steps: Steps) -> None:
        self._pods, self._steps = pods, steps
        self.twin_numbers: dict[str, int] = {}
        """By the subject of each group."""
        number_of_likeness: dict[Hashable, int] = {}
        for need in root.self_and_descendants():
            likeness = likeness_of(need, pods.number_of.__getitem__)
            if likeness not in number_of_likeness:
                number_of_likeness[likeness] = len(number_of_likeness)
            self.twin_numbers[need.subject] = number_of_likeness[likeness]
        self._areas: dict[Hashable, list[tuple[Area, int]]] = {}
        """The results of `areas_with_room`, by twin number and enclosing area."""
        self._counts: dict[int, _Counts] = {}
        """The results of `_counts_of`, by twin number."""

    def kinds_of(self, need: PlacementNeed) -> list[int]:
        """Return the kinds of Pod that can make up a PodGroup's minimum."""
        return list(self._counts_of(need).members)

    def areas_with_room(self, need: PlacementNeed, within: Area) -> list[tuple[Area, int]]:
        """Return the domains that may have room for a group, the tightest first.

        Each comes with an upper bound on how many such groups fit there.
        """
        key = self.twin_numbers[need.subject], within.path
        if key not in self._areas:
            self._steps.spend(3, cells=5 * len(within.rows))
            try:
                areas = need.candidate_areas(self._pods.usage.columns, within)
            except UndeterminedDomain:
                areas = []
            counted = [(area, copies) for area in areas if (copies := self._count_copies(need, area))]
            counted.sort(key=lambda each: (each[1], int(self._pods.preference[each[0].rows].sum())))
            self._areas[key] = counted
        return self._areas[key]

    def _count_copies(self, need: PlacementNeed, area: Area) -> int:
        if not need.needed:
            return _ANY_NUMBER
        if need.is_leaf:
            return self._count_copies_of_pod_group(self._counts_of(need), area)
        examples = {self.twin_numbers[child.subject]: child for child in need.children}
        twins = Counter(self.twin_numbers[child.subject] for child in need.children)
        copies = {
            twin: sum(n for _, n in self.areas_with_room(child, area)) for twin, child in examples.items()
        }
        if sum(min(copies[twin], count) for twin, count in twins.items()) < need.needed:
            return 0
        if need.needed == len(need.children):
            return min(copies[twin] // count for twin, count in twins.items())
        return sum(copies.values()) // need.needed

    def _count_copies_of_pod_group(self, counts: _Counts, area: Area) -> int:
        pods, kinds = self._pods, list(counts.members)
        self._steps.spend(2 + len(kinds) // 2, cells=(2 + len(kinds)) * len(area.rows))
        room = {kind: pods.count_fitting([kind], area.rows) for kind in kinds}
        if sum(min(room[kind], count) for kind, count in counts.members.items()) < counts.needed:
            return 0
        usable = area.rows[pods.room[:, area.rows][kinds].any(axis=0)]
        free = map(sum, pods.free[usable].T.tolist())
        by_resource = (has // least for has, least in zip(free, counts.least, strict=True) if least)
        by_kind = (room[kind] // count for kind, count in counts.certain.items())
        together = min(sum(room.values()), pods.count_fitting(kinds, usable))
        return min([together // counts.needed, *by_kind, *by_resource])

    def _counts_of(self, need: PlacementNeed) -> _Counts:
        if (twin := self.twin_numbers[need.subject]) not in self._counts:
            pods, choice = self._pods, narrow_choice(need, self._pods)
            certain = [pods.number_of[pod.key] for pod, _ in choice.certain]
            others = [pods.number_of[pod.key] for pod, _ in choice.others]
            least = [
                sum(requests[certain].tolist()) + sum(sorted(requests[others].tolist())[: choice.needed])
                for requests in pods.requests.T
            ]
            needed = len(certain) + choice.needed
            self._counts[twin] = _Counts(needed, Counter(certain + others), Counter(certain), least)
        return self._counts[twin]
