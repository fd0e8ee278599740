"""Finds the Pods that have undone a job's preemption.

Such a Pod got its node while the job was nominated, and the job's Pods do not fit on those nominated nodes
beside it. The log has the nominations and the bindings; the filters decide which Pods are in the way.
"""

from collections.abc import Iterator, Sequence
from itertools import groupby
from typing import Final, NamedTuple

from ganger.domain import events as ev
from ganger.domain.kube.phrase import Phrase, Ref, RefList
from ganger.domain.kube.wording import by_count, compress_names, first_few
from ganger.domain.objects import Pod
from ganger.domain.queue.queue import Entity
from ganger.domain.scheduling.group_to_try import pods_to_try
from ganger.domain.scheduling.nominated_nodes import node_usage_for
from ganger.domain.scheduling.pod_rules import inter_pod_rules_apply, pods_with_shapes
from ganger.domain.scheduling.reprieve import (
    PreemptorNodes,
    PreemptorPods,
    find_victims,
    remove_victims_from_usage,
)
from ganger.domain.scheduling.victims import DisruptionUnit, UnitKind
from ganger.domain.state.gpu.pauses import preemption_pause
from ganger.history.followed_pods import read_events_of
from ganger.why.case.case import Case

_MAX_NOMINATIONS: Final = 3
"""So many of the job's latest sets of nominated nodes are examined."""


class Intruder(NamedTuple):
    """A Pod that has undone a preemption. `is_foreign` means that ganger did not choose its node."""

    pod: Pod
    is_foreign: bool


class _Nomination(NamedTuple):
    """The nominated node of each of a job's Pods, between two positions of the log."""

    nodes: dict[str, str]
    start: int
    end: int


def pods_that_undid_preemption(case: Case) -> list[Intruder]:
    """Return the Pods that have undone the job's latest undone preemption, and are still on their nodes."""
    entity = None if case.unit is None else case.unit.entity
    if entity is None or case.state.is_observe_only or case.original is not None:
        return []
    pods = pods_to_try(case.state, entity)
    if not _may_have_preempted(case, entity, pods):
        return []
    for nomination in list(_nominations(case, pods))[::-1][:_MAX_NOMINATIONS]:
        if found := _intruders(case, pods, nomination):
            return found
    return []


def describe_intruders(intruders: Sequence[Intruder]) -> tuple[Phrase, ...]:
    """Return a clause for the Pods that ganger has bound, and one for the others."""
    clauses = []
    for is_foreign in (False, True):
        if pods := [each.pod for each in intruders if each.is_foreign == is_foreign]:
            where = first_few(compress_names(sorted({str(pod.node) for pod in pods})))
            was = by_count(len(pods), "was", "were")
            how = f"{was} put on {where} without ganger" if is_foreign else f"ganger then bound to {where}"
            names = RefList(tuple(Ref.parse(pod.subject) for pod in pods))
            clauses.append(("its preemption was undone by ", names, f", which {how}"))
    return tuple(clauses)


def _may_have_preempted(case: Case, entity: Entity, pods: Sequence[Pod]) -> bool:
    """Most jobs have never preempted. This reads at most the events of one Pod of each group."""
    if any(pod.nominated for pod in pods) or preemption_pause(case.state, entity):
        return True
    if entity.attempts < 2 or case.shared is not None:  # a list of all jobs shows no details
        return False
    return bool(_nomination_events(case, list({pod.group: pod for pod in reversed(pods)}.values())))


def _nominations(case: Case, pods: Sequence[Pod]) -> Iterator[_Nomination]:
    """Yield each set of nominated nodes that the Pods have had, the oldest first."""
    # The events of one decision have consecutive positions.
    numbered = enumerate(_nomination_events(case, pods))
    runs = groupby(numbered, key=lambda each: each[1][0] - each[0])
    decisions = [[event for _, event in run] for _, run in runs]
    ends = [*(each[0][0] for each in decisions[1:]), case.state.position]
    nodes: dict[str, str | None] = {}
    for decision, end in zip(decisions, ends, strict=False):
        nodes.update((payload.pod, payload.node) for _, payload in decision)
        if nominated := {key: node for key, node in nodes.items() if node and node in case.state.nodes}:
            yield _Nomination(nominated, decision[0][0], end)


def _nomination_events(case: Case, pods: Sequence[Pod]) -> list[tuple[int, ev.PodNominated]]:
    uids = {pod.uid for pod in pods}
    return [
        (event.position, event.payload)
        for event in read_events_of(case.cluster.log, (pod.subject for pod in pods), case.state.position)
        if isinstance(event.payload, ev.PodNominated) and event.payload.uid in uids
    ]


def _intruders(case: Case, pods: Sequence[Pod], nomination: _Nomination) -> list[Intruder]:
    state = case.state
    rules, nodes = inter_pod_rules_apply(state, pods), set(nomination.nodes.values())
    job = state.entity_name(pods[0])
    others = [
        pod for pod in state.bound_pods() if (rules or pod.node in nodes) and state.entity_name(pod) != job
    ]
    arrivals = _arrivals(case, [pod for pod in others if pod.revision > nomination.start], nomination.start)
    suspects = [pod for pod in others if pod.key in arrivals and arrivals[pod.key].position <= nomination.end]
    if not suspects:
        return []
    # 1. Go back to the nodes as the preemption left them: without its victims, and without later Pods.
    usage = node_usage_for(state, pods)
    absent = [pod for pod in others if pod.key in arrivals or pod.deletion is not None]
    remove_victims_from_usage(state, usage, [_as_unit(pod) for pod in absent], rules=rules)
    placed = [
        (shape, usage.columns.row[nomination.nodes[pod.key]])
        for pod, shape in pods_with_shapes(state, pods)
        if pod.key in nomination.nodes
    ]
    plain = [(shape.without_claims, row) for shape, row in placed]
    if not PreemptorNodes(usage, plain).all_preemptor_pods_fit():
        return []
    if rules and not PreemptorPods(usage, plain).all_preemptor_pods_fit():
        return []
    # 2. Put the suspects back, in the order in which they came. Those that cannot stay are in the way.
    blocking = find_victims(
        state,
        usage,
        [_as_unit(pod) for pod in suspects],
        (),
        placed,
        rules=rules,
        order=lambda units: sorted(units, key=lambda unit: arrivals[unit.name]),
    )
    found = sorted((unit.pods[0] for unit in blocking), key=lambda pod: pod.key)
    return [Intruder(pod, arrivals[pod.key].is_foreign) for pod in found]


class _Arrival(NamedTuple):
    """The position at which a Pod got its node, or its nomination to that node."""

    position: int
    is_foreign: bool


def _arrivals(case: Case, pods: Sequence[Pod], after: int) -> dict[str, _Arrival]:
    """Return, by key, how those of `pods` came to their nodes that were bound after a position."""
    nodes = {pod.key: pod.node for pod in pods}
    nominated: dict[str, int] = {}
    arrivals = {}
    subjects = (pod.subject for pod in pods)
    for event in read_events_of(case.cluster.log, subjects, case.state.position, after=after):
        match event.payload:
            case ev.PodNominated(pod=key, node=node) if node == nodes.get(key):
                nominated.setdefault(key, event.position)
            case ev.PodBound(pod=key) | ev.PodAssumed(pod=key):
                arrivals[key] = _Arrival(nominated.get(key, event.position), is_foreign=False)
            case ev.PodPlaced(pod=key) | ev.PodAdded(key=key, node=str()):
                arrivals[key] = _Arrival(event.position, is_foreign=True)
            case _:
                pass
    return arrivals


def _as_unit(pod: Pod) -> DisruptionUnit:
    return DisruptionUnit(UnitKind.POD, pod.spec.priority, (pod,))
