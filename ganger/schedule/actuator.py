"""The interface of the actuators, which carry out logged decisions, and their last checks."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from ganger.domain.events import Event, Payload, PodAssumed, PodEvicted
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.plugins.plugin import NodeFilter
from ganger.domain.nodes.plugins.registry import filter_named
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.cluster_view import ClusterView
lazy from ganger.schedule.api_requests import RequestSender


@dataclass(frozen=True, slots=True)
class TurnContext:
    """The input for one pass of the leader's loop. Every event in `cluster` is already committed."""

    cluster: ClusterView
    now: int
    """In microseconds."""
    events: Sequence[Event]
    """The events committed since this actuator's last turn began, including the facts that it returned."""
    is_first: bool
    """True after a start or a takeover. The remaining work must then be read from the State, not `events`."""
    version_of: Callable[[str, str], str]
    """The newest resourceVersion of an object, by kind (`Pod`) and key; empty if it is gone."""
    requests: "RequestSender"  # noqa: UP037 - or the class would load it


class Actuator(Protocol):
    """Carries out one part of the logged decisions, such as evictions or bindings.

    It gets turns only while this replica is the leader, the store is reachable, and the watches of Nodes and
    Pods are current. There are many turns a second, so a turn without work must be cheap.
    """

    def reconcile_once(self, turn_context: TurnContext) -> Sequence[Payload]:
        """Send requests and read answers, without waiting. Returns the facts to commit, as one batch."""

    def close(self) -> None:
        """Stop all work because this replica no longer leads. No further call follows."""


# Whether a decision is still valid when it is carried out. The API server checks none of this.


_NODE_FILTERS: Final = ("NodeUnschedulable", "TaintToleration", "NodeAffinity", "NodeDeclaredFeatures")


def node_rejection_reason(state: State, pod: Pod) -> str | None:
    """Return why an assumed Pod no longer fits on its chosen node; None if it still fits."""
    name = str(pod.node)
    if name not in state.nodes:
        return f'node "{name}" not found'
    node, shape, profile = state.nodes.facts(name), pod.spec.shape, state.profile_for([pod])
    for plugin in map(filter_named, filter(profile.has_filter, _NODE_FILTERS)):
        if isinstance(plugin, NodeFilter) and plugin.rules_out(node, shape):
            return f"node {name} no longer takes Pod {pod.key}: {plugin.reason}"
    if profile.has_filter("NodeResourcesFit"):
        used = state.nodes.used(name)
        from_devices = {request.resource for request in state.requests_served_by_devices(pod.spec)}
        for resource in (PODS, *(resource for resource, _ in shape.requests)):
            allocatable = int(node.allocatable.get(resource, 0))
            if used[resource] > allocatable and (allocatable or resource not in from_devices):
                return f"node {name} no longer takes Pod {pod.key}: Insufficient {resource}"
    return None


def below_minimum_message(state: State, pods: Sequence[Pod]) -> str | None:
    """Describe a group of the assumed `pods` that would stay below its minimum size; None if none would."""
    leaves = dict.fromkeys(pod.group for pod in pods if pod.group is not None)
    chains = [chain for chain in map(state.chain_to_root, leaves) if chain.flaw is None]
    groups = {(group.kind, group.key): group for chain in chains for group in chain.groups}
    counts = state.member_counts()
    count_members = counts.placed_with_followers if state.policy is None else counts.lasting_with_followers
    for group in groups.values():
        if not state.forest.tree(group).has_minimum(count_members):
            return f"the gang {group.key} has lost members before they were bound"
    return None


def latest_decision_event_for_pod(
    cluster: ClusterView, pod: Pod, kind: type[PodAssumed | PodEvicted]
) -> Event | None:
    """Return the Pod's newest PodAssumed or PodEvicted event; None if it was pruned or is damaged."""
    history = cluster.log.history(pod.subject, newest_first=True)
    with skipping_damage():
        return next((cluster.event(each.position) for each in history if each.type == kind.__name__), None)
