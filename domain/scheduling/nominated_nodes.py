"""Nominated nodes: where preemption made room for a Pod, which takes its node in a later cycle.

Until then, other Pods of the same or a lower priority cannot use those resources. In a real cluster, the
pending Pod of a DaemonSet counts as nominated too (`state/daemon_nominations.py`).
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cache

from ganger.domain.events import PodNominated
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.nodes.claim_usage import ClaimUsage
from ganger.domain.nodes.filter import fits_on_node
from ganger.domain.nodes.node_usage import NodeUsage
from ganger.domain.nodes.plugins.registry import enabled_claim_plugins
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.nominee_rules import nominees_with_rules
from ganger.domain.scheduling.pod_rules import current_shape, inter_pod_rules_apply
from ganger.domain.scheduling.victims import priority_as_victim
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import claims_that_can_be_evaluated


def node_usage_for(state: State, own: Sequence[Pod]) -> NodeUsage:
    """Build the node usage for trying these Pods, with their scheduler profile and volumes and devices."""
    usage = state.nodes.usage_for_cycle(state.profile_for(own))
    if state.has_claims(own):
        cycles = {
            plugin.name: plugin.begin_cycle(state.claims.cluster)
            for plugin in enabled_claim_plugins(usage.profile)
        }
        usage.claims = ClaimUsage(
            usage.columns, cycles, cache(lambda key: claims_that_can_be_evaluated(state, state.pods[key]))
        )
    return usage


def usage_with_nominated(state: State, priority: int, own: Sequence[Pod]) -> NodeUsage:
    """Build the node usage for these Pods, reserving for other nominated Pods of equal or higher priority."""
    usage = node_usage_for(state, own)
    if state.nominated:
        rules = inter_pod_rules_apply(state, own)
        nominees = list(blocking_preemptors(state, priority, own))
        for pod in nominees:
            row = usage.columns.row[str(pod.nominated)]
            if state.policy is None:
                usage.reserve(row, current_shape(state, pod, rules=rules))
            else:
                usage.reserve_all({row: 1}, state.shape_of(pod))
            if usage.claims is not None:
                usage.claims.add_pod(pod.key, row)
        if rules and state.policy is not None:
            usage.counts_expected_in_domains = True
            for pod, peer in nominees_with_rules(state, nominees, own):
                usage.expected.setdefault(usage.columns.row[str(pod.nominated)], []).append(peer)
    if state.daemons.nominated:
        reserve_requests(usage, blocking_daemon_pods(state, priority))
    return usage


def reserve_requests(usage: NodeUsage, nominated: Iterable[Pod]) -> None:
    """Reserve the requests and host ports of nominated Pods, in one step for each shape."""
    rows: dict[PodShape, list[int]] = {}
    for pod in nominated:
        rows.setdefault(pod.spec.shape, []).append(usage.columns.row[str(pod.nominated)])
    for shape, of_shape in rows.items():
        usage.reserve_all(Counter(of_shape), shape)


def blocking_nominated_pods(state: State, priority: int, own: Sequence[Pod]) -> Iterator[Pod]:
    """Yield the nominated Pods of at least `priority`, except those in `own`. Their room must stay free."""
    yield from blocking_preemptors(state, priority, own)
    yield from blocking_daemon_pods(state, priority)


def blocking_daemon_pods(state: State, priority: int) -> Iterator[Pod]:
    """Yield the DaemonSets' Pods of at least `priority` that count as nominated, in no fixed order."""
    return (pod for pods in state.daemons.nominated.values() for pod in pods if pod.spec.priority >= priority)


def blocking_preemptors(state: State, priority: int, own: Sequence[Pod]) -> Iterator[Pod]:
    """Yield the queued Pods of at least `priority` that have a nominated node, except those in `own`."""
    mine = {pod.key for pod in own}
    for key in state.nominated:
        pod = state.pods[key]
        rank = pod.spec.priority if state.policy is None else priority_as_victim(state, pod)
        if key not in mine and str(pod.nominated) in state.nodes and rank >= priority:
            yield pod


def nominated_row_if_fits(usage: NodeUsage, pod: Pod, shape: PodShape) -> int | None:
    """The row of the nominated node of `pod`; None if there is none, or if it does not fit there."""
    row = None if pod.nominated is None else usage.columns.row.get(pod.nominated)
    return row if row is not None and fits_on_node(usage, shape, row) else None


def nomination_changes(
    state: State, entity: Entity, waiting: Iterable[Pod], nominations: Mapping[str, str]
) -> Iterator[PodNominated]:
    """Yield a PodNominated event for each Pod whose nominated node changes after an attempt.

    `nominations` maps the job's Pods to their new nodes. If a single Pod preempts on a node, Pods of lower
    priority lose their nomination to that node.
    """
    for pod in waiting:
        node = nominations.get(pod.key)
        if node != pod.nominated:
            yield PodNominated(pod=pod.key, uid=pod.uid, group=pod.group, node=node)
    if entity.is_pod:
        for node in nominations.values():
            for other in sorted(state.pods_nominated_to(node), key=lambda each: each.key):
                if other.spec.priority < entity.priority:
                    yield PodNominated(pod=other.key, uid=other.uid, group=other.group, node=None)
