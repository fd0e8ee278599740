"""What a set of victims costs. Units are known by their number, and unit 0 is the cheapest.

Costs do not simply add up. A Pod violates a PodDisruptionBudget only after other Pods have used it up.
A member above the minimum of its gang goes alone, but the next member takes the whole gang with it. So a
cost is always counted on top of a `Tally` of the victims that were chosen before.
"""

from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Iterable
from typing import NamedTuple, TypeAlias

from ganger.domain.scheduling.victims import DisruptionUnit, allowances, charged_budgets
from ganger.domain.state.gpu.minimum import needed_members
from ganger.domain.state.objects import Group, SchedulingSpec
from ganger.domain.state.state import State

Tally: TypeAlias = Counter[tuple[str, str]]
"""How many Pods are evicted, by `("budget", key)` and `("group", key)`. `("needed", root)` counts the members
without which a gang cannot go on."""


class Cost(NamedTuple):
    """The smallest cost is the best. `violations` and `run_us` are sums over the victims' Pods."""

    violations: int
    highest_priority: int
    gpus: int
    run_us: int
    pods: int


class ElasticGang(NamedTuple):
    """A gang whose `members` are units of their own. `terminating` counts Pods for each of its PodGroups."""

    root: Group
    members: list[int]
    terminating: dict[str, int]


_LOWEST = -(2**31)


class VictimCosts:
    """The costs of `units`. A Pod that is terminating anyway becomes a unit of its own, and costs nothing."""

    def __init__(self, state: State, units: Iterable[DisruptionUnit], now: int) -> None:
        self.state = state
        rows, gpus_of = [], dict[SchedulingSpec, int]()
        for unit in units:
            gpus = run_us = 0
            for pod in (pods := unit.pods):
                if pod.deletion is None:
                    if (spec := pod.spec) not in gpus_of or spec.entries:  # claims differ from Pod to Pod
                        gpus_of[spec] = state.gpus_of(pod)
                    gpus += gpus_of[spec]
                    if (started := pod.started_us) is not None and started < now:
                        run_us += now - started
                else:
                    rows.append((-1, 0, _LOWEST, pod.key, unit._replace(pods=(pod,))))
                    pods = tuple(other for other in pods if other is not pod)
            if pods:
                alive = unit if pods is unit.pods else unit._replace(pods=pods)
                rows.append((gpus, run_us, unit.priority, pods[0].key, alive))
        rows.sort()
        self.units = [row[4] for row in rows]
        self.terminating = range(bisect_left(rows, (0,)))
        self.gpus = [0] * len(self.terminating) + [row[0] for row in rows[len(self.terminating) :]]
        self.run_us = [row[1] for row in rows]
        self._priorities = [row[2] for row in rows]
        self._allowed = {budget.key: allowed for budget, allowed in allowances(state)}
        self._budgets = list(state.budgets.values())
        self._needed: set[str] = set()
        """The members of elastic gangs without which their gangs cannot go on."""
        self._gangs = self._elastic_gangs()

    def _elastic_gangs(self) -> dict[int, ElasticGang]:
        """The gang of each unit that is one member of a foreign gang. Native groups keep `disruptionMode`."""
        state, by_leaf = self.state, dict[str, list[int]]()
        for number in range(len(self.terminating), len(self.units)):
            if len(pods := self.units[number].pods) == 1 and pods[0].group is not None:
                by_leaf.setdefault(pods[0].group, []).append(number)
        gangs: dict[str, ElasticGang] = {}
        for leaf, members in by_leaf.items():
            if (root := state.root_of(leaf).root) is not None and root.foreign:
                gang = gangs.setdefault(root.subject, ElasticGang(root, [], {}))
                gang.members.extend(members)
                self._needed |= needed_members(state, state.groups[leaf])
                bound = map(state.pods.__getitem__, state.members_of(leaf).bound)
                gang.terminating[leaf] = sum(pod.deletion is not None for pod in bound)
        return {
            member: gang
            for gang in gangs.values()
            if all(map(state.may_evict, state.bound_below(gang.root.kind, gang.root.key)))
            for member in gang.members
        }

    def pools(self) -> Iterable[list[int]]:
        """For each priority, from the lowest, the units that have at most this priority."""
        for ceiling in sorted(set(self._priorities)):
            yield [number for number, priority in enumerate(self._priorities) if priority <= ceiling]

    def cost(self, victims: Collection[int], before: Tally | None = None) -> Cost:
        tally = Counter(before) if self._allowed else None
        return Cost(
            0 if tally is None else sum(self.charge(each, tally) for each in sorted(victims)),
            max(map(self._priorities.__getitem__, victims), default=_LOWEST),
            sum(map(self.gpus.__getitem__, victims)),
            sum(map(self.run_us.__getitem__, victims)),
            sum([len(self.units[each].pods) for each in victims]),
        )

    def charge(self, victim: int, tally: Tally) -> int:
        """Add `victim` to `tally`, and return how many of its Pods violate a budget."""
        if (gang := self._gangs.get(victim)) is not None:
            (member,) = self.units[victim].pods
            tally["group", str(member.group)] += 1
            tally["needed", gang.root.subject] += member.key in self._needed
        violations = 0
        for pod in self.units[victim].pods if self._allowed and victim not in self.terminating else ():
            keys = [budget.key for budget in charged_budgets(self._budgets, pod)]
            tally.update(("budget", key) for key in keys)
            violations += any(tally["budget", key] > self._allowed[key] for key in keys)
        return violations

    def most_costly_first(self, victims: Iterable[int], before: Tally | None = None) -> list[int]:
        """The order in which to spare `victims`.

        The cheapest victims use up the allowed disruptions, and a gang's members above its minimum.
        """
        if not self._allowed and not self._gangs:
            return sorted(victims, reverse=True)
        tally, keys = Counter(before), []
        for victim in sorted(victims, key=lambda each: (self.units[each].name in self._needed, each)):
            violations, gang = self.charge(victim, tally), self._gangs.get(victim)
            lost = gang.members if gang is not None and self._falls(gang, tally) else [victim]
            keys.append((violations, sum(map(self.gpus.__getitem__, lost)), len(lost) > 1, victim))
        return [key[-1] for key in sorted(keys, reverse=True)]

    def gangs_below_minimum(self, victims: Iterable[int], before: Tally | None = None) -> list[list[int]]:
        """The members of each gang that `victims` leave below its minimum."""
        if not self._gangs:
            return []
        tally, hit = Counter(before), {}
        for victim in sorted(self._gangs.keys() & victims):
            self.charge(victim, tally)
            hit[self._gangs[victim].root.subject] = self._gangs[victim]
        return [gang.members for gang in hit.values() if self._falls(gang, tally)]

    def with_whole_gangs(self, victims: Collection[int], before: Tally | None = None) -> set[int]:
        return set(victims).union(*self.gangs_below_minimum(victims, before))

    def _falls(self, gang: ElasticGang, tally: Tally) -> bool:
        lost = {leaf: -tally["group", leaf] - count for leaf, count in gang.terminating.items()}
        return tally["needed", gang.root.subject] > 0 or not self.state.has_minimum(gang.root, lost)

    def by_importance(self, victims: Iterable[int]) -> list[DisruptionUnit]:
        return sorted(map(self.units.__getitem__, victims), key=DisruptionUnit.importance)
