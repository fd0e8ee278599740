"""Finds the count by which a demand does not fit.

Each count is an upper bound: it adds up the room of single nodes, by requests, selectors and taints alone. So
a gap proves that no placement exists, and the absence of a gap proves nothing.

1. A group has needs: for each kind of Pod, for their sum, and for small Pods beside large Pods.
2. A group with a topology constraint lacks room if each domain does. The best domain stands for all.
3. Sibling groups that each need a domain are counted like Pods, with domains in the place of nodes.
"""

from collections.abc import Iterator, Sequence
from fractions import Fraction
from typing import NamedTuple

import numpy as np

from ganger.domain.nodes.node_columns import NO_DOMAIN, Mask, Rows
from ganger.explaining.topology_domains import domain_noun
from ganger.interpreting.findings.shortage import GangPart, Horizon, Replicas, Topology
from ganger.why.checks.shortage.capacity import NodeCapacity
from ganger.why.checks.shortage.demand import GroupDemand
from ganger.why.checks.shortage.needs import GroupNeeds, Need


class Gap(NamedTuple):
    """Needs that `nodes` do not meet. `size` is the number of Pods that lack room.

    `ruled_out` has the gaps of other domains, which have room for the first need but lack something else.
    """

    needs: tuple[Need, ...]
    nodes: Rows
    size: Fraction
    topology: tuple[Topology, ...] = ()
    ruled_out: tuple[Gap, ...] = ()


class _DomainRank(NamedTuple):
    is_never_enough: bool
    lacks_some_nodes: bool
    gap_size: Fraction
    is_not_awaited: bool
    lacking_now: int


class GapFinder:
    """Counts demands against one capacity.

    Of equally good domains, it takes one with `awaited` nodes, and then the one with the most room now.
    """

    def __init__(self, capacity: NodeCapacity, awaited: Mask | None = None) -> None:
        self._capacity = capacity
        self._awaited = awaited
        self._needs: dict[int, GroupNeeds] = {}

    def find_gap(self, demand: GroupDemand, horizon: Horizon) -> Gap | None:
        nodes = np.arange(len(self._capacity.columns))
        if horizon is Horizon.IF_EMPTY and (gap := self._gap_in_sum(demand, horizon, nodes)):
            # It would not fit without its topology constraints either.
            return self._gap_of_oversized_group(demand, nodes) or gap
        return self._gap_of_group(demand, horizon, nodes)

    def _gap_of_oversized_group(self, demand: GroupDemand, nodes: Rows) -> Gap | None:
        """Find a group below that only its own constraint stops. More domains would not help it."""
        for group, _ in self._needs_of(demand).constrained:
            has_enough_nodes = self._gap_in_sum(group, Horizon.IF_EMPTY, nodes) is None
            if has_enough_nodes and (gap := self._gap_of_group(group, Horizon.IF_EMPTY, nodes)):
                return gap
        return None

    def _gap_of_group(self, demand: GroupDemand, horizon: Horizon, nodes: Rows) -> Gap | None:
        if (key := demand.topology_key) is None:
            return self._gap_within(demand, horizon, nodes)
        topology = Topology(key, domain_noun(key), demand.part, None, is_pinned=demand.pinned_to is not None)
        gaps = {}
        ranks = {}
        for name, inside in self._domains(demand, nodes):
            if (gap := self._gap_within(demand, horizon, inside)) is None:
                return None
            gaps[name] = gap
            is_never_enough = horizon is Horizon.IF_EMPTY or self._gap_within(demand, _later(horizon), inside)
            ranks[name] = self._rank(demand, gap, inside, is_never_enough=bool(is_never_enough))
        best = min(ranks, key=ranks.__getitem__, default=None)
        if best is None or (ranks[best].lacks_some_nodes and not topology.is_pinned):
            needs = self._needs_of(demand).by_kind
            size = Fraction(sum(need.pod_count for need in needs))
            return Gap(tuple(needs), nodes, size, (topology._replace(is_pinned=False),))
        topology = topology._replace(
            domain=best,
            is_pinned_by_terminating_pods=demand.is_pinned_by_terminating_pods,
            passed_over=_domains_with_more_room(ranks, best),
            unlabelled=self._unlabelled_nodes(key, gaps[best], nodes),
        )
        ruled_out = (*self._ruled_out_domains(topology, gaps, horizon), *gaps[best].ruled_out)
        return gaps[best]._replace(topology=(topology, *gaps[best].topology), ruled_out=ruled_out)

    def _gap_within(self, demand: GroupDemand, horizon: Horizon, nodes: Rows) -> Gap | None:
        """Find a gap on `nodes`, which already meet the group's own constraint."""
        for constrained, replicas in self._needs_of(demand).constrained:
            if len(replicas) > 1 and (gap := self._gap_of_replicas(constrained, replicas, horizon, nodes)):
                return gap
            if gap := self._gap_of_group(constrained, horizon, nodes):
                return gap
        return self._gap_in_sum(demand, horizon, nodes)

    def _gap_in_sum(self, demand: GroupDemand, horizon: Horizon, nodes: Rows) -> Gap | None:
        """Find a gap of all Pods together, regardless of topology."""
        needs = self._needs_of(demand)
        gap = self._gap_of_needs(needs.by_kind, horizon, nodes)
        return gap or self._first_gap(needs.combined, horizon, nodes)

    def _first_gap(self, needs: Sequence[Need], horizon: Horizon, nodes: Rows) -> Gap | None:
        gaps = (self._gap_of_needs([need], horizon, nodes) for need in needs)
        return next(filter(None, gaps), None)

    def _gap_of_needs(self, needs: Sequence[Need], horizon: Horizon, nodes: Rows) -> Gap | None:
        unmet = []
        size = Fraction()
        for need in needs:
            if (missing := need.number - need.room(self._capacity, horizon, nodes)) > 0:
                unmet.append(need)
                size += Fraction(missing, need.number) * need.pod_count
        return Gap(tuple(unmet), nodes, size) if unmet else None

    def _gap_of_replicas(
        self, demand: GroupDemand, groups: tuple[GangPart, ...], horizon: Horizon, nodes: Rows
    ) -> Gap | None:
        """Find whether the domains have room for too few of `groups`, each at least as large as `demand`."""
        needs = self._needs_of(demand).by_kind
        combined = self._needs_of(demand).combined

        def count_groups(when: Horizon, inside: Rows) -> int:
            return min(need.count_copies(self._capacity, when, inside) for need in (*needs, *combined))

        fitting: list[str] = []
        gaps = {}
        ranks = {}
        most_in_one_domain = 0
        for name, inside in self._domains(demand, nodes):
            count = count_groups(horizon, inside)
            if len(fitting) + count >= len(groups):
                return None
            fitting += [name] * count
            most_in_one_domain = max(most_in_one_domain, count_groups(Horizon.IF_EMPTY, inside))
            earlier = groups[:count]
            gap = self._gap_of_needs([need.after(earlier) for need in needs], horizon, inside)
            gap = gap or self._first_gap([need.after(earlier) for need in combined], horizon, inside)
            assert gap is not None
            gaps[name] = gap
            is_never_enough = count_groups(_later(horizon), inside) <= count
            ranks[name] = self._rank(demand, gap, inside, is_never_enough=is_never_enough)
        if not most_in_one_domain:
            return None  # a single group is too large, which is the simpler cause
        best = min(ranks, key=ranks.__getitem__)
        key = str(demand.topology_key)
        replicas = Replicas(groups, tuple(fitting), most_in_one_domain == len(needs) == 1)
        passed_over = tuple(name for name in _domains_with_more_room(ranks, best) if name not in fitting)
        unlabelled = self._unlabelled_nodes(key, gaps[best], nodes)
        topology = Topology(
            key, domain_noun(key), demand.part, best, False, passed_over, replicas, unlabelled
        )
        further_groups = len(groups) - len(fitting) - 1
        size = gaps[best].size + further_groups * sum(need.pod_count for need in needs)
        ruled_out = tuple(self._ruled_out_domains(topology, gaps, horizon))
        return gaps[best]._replace(size=size, topology=(topology,), ruled_out=ruled_out)

    def _ruled_out_domains(self, best: Topology, gaps: dict[str, Gap], horizon: Horizon) -> Iterator[Gap]:
        """Yield the gaps of the other domains that have what the best domain is said to lack."""
        need = gaps[str(best.domain)].needs[0]
        explained = {best.domain, *best.passed_over, *(best.replicas.fitting if best.replicas else ())}
        for name, gap in gaps.items():
            if name not in explained and need.room(self._capacity, horizon, gap.nodes) >= need.number:
                yield gap._replace(topology=(Topology(best.key, best.noun, best.group, name), *gap.topology))

    def _unlabelled_nodes(self, key: str, gap: Gap, nodes: Rows) -> tuple[str, ...]:
        """Return the nodes that would suit the gap's first need if they had the label `key`."""
        columns = self._capacity.columns
        is_unlabelled = columns.domains(key).of[nodes] == NO_DOMAIN
        is_suitable = self._capacity.room(gap.needs[0].shape, Horizon.IF_EMPTY)[nodes] > 0
        return tuple(columns.names[row] for row in nodes[is_unlabelled & is_suitable].tolist())

    def _domains(self, demand: GroupDemand, nodes: Rows) -> Iterator[tuple[str, Rows]]:
        """Yield the domains among `nodes` that the group may choose, with their nodes."""
        domains = self._capacity.columns.domains(str(demand.topology_key))
        is_inside = np.zeros(len(domains.of), dtype=np.bool_)
        is_inside[nodes] = True
        for number in sorted(set(domains.of[nodes].tolist()) - {NO_DOMAIN}):
            if demand.pinned_to in (None, domains.names[number]):
                rows = domains.rows_of(number)
                yield domains.names[number], rows[is_inside[rows]]

    def _rank(self, demand: GroupDemand, gap: Gap, nodes: Rows, *, is_never_enough: bool) -> _DomainRank:
        needs = self._needs_of(demand).by_kind
        has_nodes = all(need.room(self._capacity.without_own_pods, Horizon.IF_EMPTY, nodes) for need in needs)
        is_awaited = self._awaited is not None and self._awaited[nodes].any()
        lacking_now = sum(
            max(need.number - need.room(self._capacity, Horizon.NOW, nodes), 0) for need in needs
        )
        return _DomainRank(is_never_enough, not has_nodes, gap.size, not is_awaited, lacking_now)

    def _needs_of(self, demand: GroupDemand) -> GroupNeeds:
        if id(demand) not in self._needs:
            self._needs[id(demand)] = GroupNeeds(self._capacity, demand)
        return self._needs[id(demand)]


def _later(horizon: Horizon) -> Horizon:
    return Horizon.AT_BEST if horizon is Horizon.NOW else Horizon.IF_EMPTY


def _domains_with_more_room(ranks: dict[str, _DomainRank], best: str) -> tuple[str, ...]:
    suitable = (name for name, rank in ranks.items() if not rank.lacks_some_nodes)
    return tuple(name for name in suitable if ranks[name].gap_size < ranks[best].gap_size)
