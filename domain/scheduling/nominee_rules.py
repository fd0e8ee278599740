"""Under the policy `gpu`, the rules of a nominated Pod protect its whole topology domain.

kube-scheduler counts a nominated Pod only on its own node. So it binds the replacements of the victims
elsewhere in a rack that the preemptor needs for itself, and the preemptor evicts again.

Anti-affinity needs only to be counted in the whole domain (`TopologyCounts.count_nominated_pod`). A spread
constraint binds only its own Pod, so another job could break it in two ways:

- It adds Pods to the nominated domain. Where that could exceed `maxSkew`, the nominated Pod is given an
  anti-affinity to the Pods that the constraint counts.
- It evicts Pods from the emptiest domain. Where that could exceed `maxSkew`, those Pods are no victims.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from ganger.domain.kube.pod_affinity import Peer, PodTerm, PodTerms, counts_for_spread
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.node_columns import NodeColumns
from ganger.domain.nodes.topology_counts import SpreadCounts, TopologyCounts
from ganger.domain.objects import Pod
from ganger.domain.scheduling.victims import DisruptionUnit
from ganger.domain.state.state import State


class _NominatedSpread(NamedTuple):
    """A hard spread constraint of some equal nominated Pods. `counts` includes all nominated Pods."""

    pods: list[Pod]
    counts: SpreadCounts
    columns: NodeColumns

    @property
    def namespace(self) -> str:
        return self.pods[0].spec.peer.namespace

    def counted(self, pods: Iterable[Pod]) -> Iterator[Pod]:
        constraint, namespace = self.counts.constraint, self.namespace
        staying = (pod for pod in pods if pod.deletion is None)
        return (pod for pod in staying if counts_for_spread(constraint, namespace, pod.spec.peer))

    def domain_of(self, pod: Pod) -> int | None:
        """Return the domain of a Pod's node, or of its nominated node; None if it is in no domain."""
        row = self.columns.row.get(pod.node or pod.nominated or "")
        domain = -1 if row is None else int(self.counts.tally.domains[row])
        return None if domain < 0 else domain

    def pods_in_domain_of(self, pod: Pod) -> int:
        return self.counts.tally.count_in_domain_of(self.columns.row[str(pod.node or pod.nominated)])


def nominees_with_rules(state: State, nominees: Sequence[Pod], own: Sequence[Pod]) -> list[tuple[Pod, Peer]]:
    """Return the `nominees` of other jobs than that of `own`, with the rules that protect their domains."""
    others = _of_other_jobs(state, nominees, own)
    peers = {pod.key: state.affinity_peer_of(pod) for pod in others}
    for spread in _hard_spreads(state, others):
        if not (arriving := Counter(map(spread.domain_of, spread.counted(own)))):
            continue
        constraint = spread.counts.constraint
        term = PodTerm(constraint.topology_key, constraint.selector, (spread.namespace,), None)
        most = spread.counts.fewest(spread.counts.tally.by_domain) + constraint.max_skew
        for pod in spread.pods:
            # Each Pod of the job may come, unless it is nominated to another domain.
            more = max(arriving[spread.domain_of(pod)] + arriving[None], 1)
            if spread.pods_in_domain_of(pod) + more > most:
                terms = peers[pod.key].terms or PodTerms()
                terms = replace(terms, anti_affinity=(*terms.anti_affinity, term))
                peers[pod.key] = replace(peers[pod.key], terms=terms)
    return [(pod, peers[pod.key]) for pod in others]


def units_that_nominees_can_spare(
    state: State, units: Sequence[DisruptionUnit], nominees: Sequence[Pod], own: Sequence[Pod]
) -> Sequence[DisruptionUnit]:
    """Return `units` without the jobs that the spread constraints of other jobs' `nominees` rely on."""
    relied_on: set[str] = set()
    for spread in _hard_spreads(state, _of_other_jobs(state, nominees, own)):
        fewest = max(map(spread.pods_in_domain_of, spread.pods)) - spread.counts.constraint.max_skew
        if fewest <= 0:
            continue
        victims = list(spread.counted(pod for unit in units for pod in unit.pods))
        leaving = Counter(map(spread.domain_of, victims))
        for pod in victims:
            domain = spread.domain_of(pod)
            if domain is not None and spread.pods_in_domain_of(pod) - leaving[domain] < fewest:
                relied_on.add(state.entity_name(pod))
    if not relied_on:
        return units
    return [unit for unit in units if state.entity_name(unit.pods[0]) not in relied_on]


def _of_other_jobs(state: State, nominees: Sequence[Pod], own: Sequence[Pod]) -> list[Pod]:
    jobs = {state.entity_name(pod) for pod in {pod.group or pod.key: pod for pod in own}.values()}
    return [pod for pod in nominees if state.entity_name(pod) not in jobs]


def _hard_spreads(state: State, nominees: Sequence[Pod]) -> Iterator[_NominatedSpread]:
    alike: dict[tuple[PodShape, str], list[Pod]] = {}
    for pod in nominees:
        if any(each.hard for each in pod.spec.shape.spread):
            alike.setdefault((replace(pod.spec.shape, peer=None), pod.spec.peer.namespace), []).append(pod)
    for pods in alike.values():
        columns, shape = state.nodes.current_columns(), pods[0].spec.shape
        for counts in TopologyCounts(columns, state.nodes.pods_on_nodes, shape, state.profile_for(pods)).hard:
            spread = _NominatedSpread(pods, counts, columns)
            for pod in spread.counted(nominees):
                counts.tally.add_on_node(columns.row[str(pod.nominated)], 1)
            yield spread
