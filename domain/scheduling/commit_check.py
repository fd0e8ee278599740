"""The commit check: whether a decision is still valid after the events that came after its snapshot.

It is made inside the transaction that commits the decision. So no decision is committed that a newer event
contradicts. Most changes to other objects do not make the worker decide again.

The worker does not lock the log while it decides, so events can be appended meanwhile. A Decision lists the
Pods, groups and nodes that it relies on, and each newer event is compared with those lists. Some events, such
as a new configuration, make every decision invalid. No filter runs again. The check may refuse a decision
that is still right, which costs one more attempt. It must never accept a decision that has become wrong. A
valid decision need not be the decision that the worker would make now.

For example, a decision binds a gang without claims to the node n1. A new Pod on n1 makes the decision
invalid, even if n1 has room for both. A new Pod on n2 does not, unless that Pod has anti-affinity or is a
member of the gang. A new node does not either, even if it would suit the gang better. If rules about other
Pods apply to the gang, all these events make the decision invalid.
"""

from typing import assert_never

from msgspec import UNSET

from ganger.domain import events as ev
from ganger.domain.objects import COMPOSITE
from ganger.domain.state.pending_daemons import required_node_of
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import read_pod
lazy from ganger.domain.scheduling.decision import Decision


def is_still_valid(decision: Decision, event: ev.Event, state: State) -> bool:
    """Whether a scheduling decision may still be committed after an event that it did not see.

    False if the event changed something that the decision relies on: see the fields of Decision. New member
    Pods and child groups matter only if members are running already. `state` is the State before the event,
    no older than the decision's snapshot.
    """
    # The anti-affinity of another Pod can forbid a whole zone, also to Pods that have no rules themselves.
    if _adds_anti_affinity(event.payload, state) or (
        decision.rules and _affects_inter_pod_rules(event.payload)
    ):
        return False
    if decision.claims and _affects_volume_claims(event.payload, state):
        return False
    if state.schedules and _may_nominate_daemon_pod(decision, event.payload, state):
        return False
    match event.payload:
        case ev.PodAdded() as added:
            joins = _is_bound_member(decision, added.group, added.node) or _bound_pod_may_join_tree(
                decision, added, state
            )
            return added.node not in decision.nodes and not joins
        case ev.PodUpdated() as updated:
            takes_resources = updated.object is not UNSET and updated.node in decision.nodes
            mine = _relies_on_pod(decision, updated.key, updated.group, updated.node)
            return not takes_resources and not mine
        case ev.PodDeleted() as deleted:
            return not _relies_on_pod(decision, deleted.key, deleted.group, deleted.node)
        case ev.PodBound() | ev.PodAssumed() as bound:
            return bound.node not in decision.nodes and bound.pod not in decision.pods
        case ev.PodPlaced() as placed if placed.node in decision.nodes:
            return False
        case ev.PodNominated() | ev.PodEvicted() | ev.BindingFailed() | ev.PodPlaced() as changed:
            return not _relies_on_pod(decision, changed.pod, changed.group, changed.node)
        case other if isinstance(other, ev.ObservedPayload):
            return False  # nothing is decided for a cluster that another scheduler runs
        case (
            ev.PodDisruptionBudgetAdded() | ev.PodDisruptionBudgetUpdated() | ev.PodDisruptionBudgetDeleted()
        ):
            return not decision.victims
        case other if isinstance(other, ev.VolumePayload | ev.DevicePayload | ev.ClaimChange):
            return not decision.claims
        case ev.NodeDeleted() as deleted_node if _loses_member_with_node(decision, deleted_node.key, state):
            return False
        case ev.NodeUpdated() | ev.NodeDeleted() as changed:
            return changed.key not in decision.nodes and changed.key not in decision.domain_nodes
        case (
            ev.PodGroupAdded()
            | ev.PodGroupUpdated()
            | ev.PodGroupDeleted()
            | ev.CompositePodGroupAdded()
            | ev.CompositePodGroupUpdated()
            | ev.CompositePodGroupDeleted()
        ) as changed:
            subject = f"{ev.kind_of(changed)}/{changed.key}"
            # The group of a victim gives it its priority and disruption mode, and is not among `groups`.
            return subject not in decision.groups and not decision.victims
        case ev.NodesHeld() as held:
            return decision.nodes.isdisjoint(room.node for room in held.room)
        case ev.PodStuck() | ev.NodeRefused():
            return False  # any decision may have counted on that node
        case ev.PreemptionPaused() | ev.HoldPaused():
            return True  # the attempt in its batch has been checked
        case ev.SchedulerConfigured() | ev.GroupAttempted():
            return _is_other_entity_attempt(decision, event.payload)
        case (
            ev.NodeAdded()
            | ev.WorkloadAdded()
            | ev.WorkloadUpdated()
            | ev.WorkloadDeleted()
            | ev.PriorityClassAdded()
            | ev.PriorityClassUpdated()
            | ev.PriorityClassDeleted()
            | ev.NamespaceAdded()
            | ev.NamespaceUpdated()
            | ev.NamespaceDeleted()
        ):
            return True
        case unknown:
            assert_never(unknown)


def _may_nominate_daemon_pod(decision: Decision, payload: ev.Payload, state: State) -> bool:
    """Whether the event brings or changes a DaemonSet's pending Pod that requires a node of the decision."""
    match payload:
        case ev.PodAdded(node=None, wait=ev.Wait()):
            spec = state.specs.read(read_pod(payload.object))
        case ev.PodUpdated(node=None):
            pod = state.pods.get(payload.key)
            if pod is None:
                return payload.wait is not None  # the Pod is newer than `state`, so its node is unknown
            if payload.wait is None and pod.wait is None:
                return False
            spec = pod.spec
        case _:
            return False
    return spec.scheduler not in state.schedules and required_node_of(spec.shape) in decision.nodes


def _relies_on_pod(decision: Decision, pod: str, group: str | None, node: str | None) -> bool:
    return pod in decision.pods or pod in decision.victims or _is_bound_member(decision, group, node)


def _is_bound_member(decision: Decision, group: str | None, node: str | None) -> bool:
    """Whether a Pod on a node is a member of a group of the decision, so that its quorum may change."""
    return group is not None and node is not None and f"PodGroup/{group}" in decision.groups


def _loses_member_with_node(decision: Decision, node: str, state: State) -> bool:
    """Whether `node` has a member of the decided gang. The policy `gpu` counts none on a deleted node."""
    if state.policy is None:
        return False
    pods = map(state.pods.__getitem__, state.pods_by_node.pods_on(node))
    return any(_is_bound_member(decision, pod.group, node) for pod in pods)


def _bound_pod_may_join_tree(decision: Decision, added: ev.PodAdded, state: State) -> bool:
    """Whether an added, bound Pod may belong to the decided group tree, and so fix its topology domain."""
    if added.group is None or added.node is None or not decision.attempt.entity.startswith(f"{COMPOSITE}/"):
        return False
    root = state.chain_to_root(added.group).root
    return root is None or root.subject == decision.attempt.entity


def _is_other_entity_attempt(decision: Decision, payload: ev.SchedulerConfigured | ev.GroupAttempted) -> bool:
    return isinstance(payload, ev.GroupAttempted) and payload.entity != decision.attempt.entity


def _adds_anti_affinity(payload: ev.Payload, state: State) -> bool:
    """Whether the event puts a Pod with anti-affinity on a node.

    Also True if it binds a Pod that is not in `state` yet, since that Pod's rules are unknown.
    """
    match payload:
        case ev.PodBound() | ev.PodAssumed() as bound:
            pod = state.pods.get(bound.pod)
            if pod is None or pod.uid != bound.uid:
                return True
            terms = pod.spec.peer.terms
            return terms is not None and bool(terms.anti_affinity)
        case ev.PodAdded() | ev.PodUpdated() as put:
            if put.node is None or put.object is UNSET:
                return False
            # A search of the bytes saves parsing the Pod. A false match only costs another attempt.
            return b'"podAntiAffinity"' in bytes(put.object)
        case ev.Added() | ev.Updated() | ev.Deleted() | ev.PodDeleted() | ev.SchedulerConfigured():
            return False
        case ev.GroupAttempted() | ev.PodNominated() | ev.PodEvicted() | ev.NodesHeld() | ev.BindingFailed():
            return False
        case other if isinstance(other, ev.ClaimChange | ev.Setback | ev.ObservedPayload):
            return False
        case unknown:
            assert_never(unknown)


def _affects_inter_pod_rules(payload: ev.Payload) -> bool:
    """Whether a Pod on a node, a node or a namespace changed."""
    match payload:
        case ev.PodAdded() | ev.PodUpdated() | ev.PodDeleted():
            return payload.node is not None
        case ev.PodEvicted() | ev.BindingFailed() | ev.PodBound() | ev.PodPlaced() | ev.PodAssumed():
            return True
        case ev.NodeAdded() | ev.NodeUpdated() | ev.NodeDeleted():
            return True
        case ev.NamespaceAdded() | ev.NamespaceUpdated() | ev.NamespaceDeleted():
            return True
        case ev.Added() | ev.Updated() | ev.Deleted() | ev.SchedulerConfigured():
            return False
        case ev.GroupAttempted() | ev.PodNominated() | ev.NodesHeld():
            return False
        case other if isinstance(other, ev.ClaimChange | ev.Setback | ev.ObservedPayload):
            return False
        case unknown:
            assert_never(unknown)


def _affects_volume_claims(payload: ev.Payload, state: State) -> bool:
    """Whether the event puts a Pod that may have volumes on a node, where it could take a single-Pod PVC."""
    if isinstance(payload, ev.PodBound | ev.PodAssumed):
        pod = state.pods.get(payload.pod)
        return pod is None or pod.spec.volumes is not None
    if isinstance(payload, ev.PodAdded | ev.PodUpdated) and payload.node is not None:
        return payload.object is not UNSET and b'"persistentVolumeClaim"' in bytes(payload.object)
    return False
