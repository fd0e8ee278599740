"""The rules of KAI and Coscheduling in a fork, which places Pods as kube-scheduler does.

Pods are confined to their node pool beforehand. For `minResources`, and for Pods that come later, the fork's
decisions are checked afterwards: if one breaks a rule, ganger cannot tell what happens to these Pods.
"""

from collections.abc import Collection, Iterable, Iterator

from ganger.advising.scheduler_verdicts import find_scheduler_refusal
from ganger.domain.events import Payload, PodAssumed, PodBound, PodEvicted, VerdictObserved
from ganger.domain.events.envelope import USER
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.queue.queue import LastOutcome
from ganger.domain.state.state import State
from ganger.trial.kai_node_pools import is_placed_by_kai, pool_confinement_events, pool_of_node, pool_of_pod
from ganger.trial.min_resources import find_resource_gaps
from ganger.trial.trial import Trial
from ganger.whatif.forking.forks import Fork


def confine_pods_to_node_pools(forks: Iterable[Fork], drained: Collection[str]) -> None:
    """Keep the Pods of KAI that wait, or that a drain will replace, off the nodes of other pools."""
    for fork in forks:
        state = fork.state
        pods = (pod for pod in state.pods.values() if pod.node is None or pod.node in drained)
        active = sorted((pod for pod in pods if not pod.terminal), key=lambda pod: pod.key)
        if events := list(pool_confinement_events(Trial(fork.cluster, state, 0), state, active)):
            refusals = list(_standing_refusals(fork, (state.pods[each.key] for each in events)))
            fork.cluster.append([*events, *refusals], actor=USER)


def _standing_refusals(fork: Fork, pods: Iterable[Pod]) -> Iterator[VerdictObserved]:
    """Yield the refusals after which nothing has changed. Without them, the update would cause a retry."""
    state, seen = fork.state, set[str]()
    for pod in pods:
        entity = state.entity_of(pod) if pod.node is None else None
        if entity is None or entity.name in seen:
            continue
        seen.add(entity.name)
        is_settled = entity.verdict is LastOutcome.REJECTED and not state.queue.is_woken(entity)
        record = pod if entity.is_pod else state.group_of(entity.name)
        if is_settled and record and (refusal := find_scheduler_refusal(fork.cluster, state, record)):
            yield refusal.words


def find_broken_rules(fork: Fork, state: State, payloads: Iterable[Payload]) -> dict[str, str]:
    """Return the rule that the decisions among `payloads` break, in words, by group or single Pod."""
    broken: dict[str, str] = {}
    gangs: dict[str, Group | None] = {}
    for each in payloads if state.observed is not None else ():
        if isinstance(each, PodEvicted):
            gangs[each.preemptor] = state.group_of(each.preemptor)
        elif isinstance(each, PodBound | PodAssumed) and (pod := state.pods.get(each.pod)) is not None:
            entity = pod.subject if pod.group is None else f"{POD_GROUP}/{pod.group}"
            gangs[entity] = state.groups.get(pod.group or "")
            is_on_node = is_placed_by_kai(state, pod) and each.node in state.node_records
            if is_on_node and pool_of_node(state, each.node) != pool_of_pod(state, pod):
                broken[entity] = "the simulation used nodes outside its KAI node pool"
    manifests = Trial(fork.cluster, state, 0)
    for entity, group in gangs.items():
        gaps = find_resource_gaps(manifests, state, group)
        if group is not None and gaps and not _is_scheduled_by_ganger(state, group):
            lacking = f"its PodGroup's minResources require more {gaps[0].resource} than is free"
            broken[entity] = f"the simulation placed its Pods, but {lacking}"
    return broken


def _is_scheduled_by_ganger(state: State, group: Group) -> bool:
    members = state.members_of(group.key)
    return any(
        state.pods[key].spec.scheduler in state.schedules for key in (*members.pending, *members.bound)
    )
