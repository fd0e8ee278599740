"""Queueing hints: which refused entities a change could help.

A refused entity waits until an attempt could have another result. Its WakeCondition says what it waits for:
the shapes of its Pods, and a kind of change. For each change of a node, or of a Pod on a node, the reducer
calls a function of this module, which wakes the entities that the change could help. Three rules prevent it
from waking all entities:

- **Only eligible nodes count.** A node is eligible for a shape if a Pod of that shape could run there when
  the node is empty. Capacity on any other node cannot help, and preemption looks at no other node either.
- **Identical Pods need more free capacity.** If a node had capacity for k such Pods already, more capacity
  there cannot help an entity with k Pods or fewer. So a hint is a number, `beyond`: entities with more Pods
  than that are woken. 0 wakes all entities, and None wakes no entity.
- **Pods that differ depend on each other.** The node of the first Pod can decide whether the next Pod fits.
  So such a group is woken by every change that can alter a score.

Rules about other Pods (affinity, spreading) see more than one node. Where it would take long to find out
whether they matter, the entity is woken: a useless attempt is harmless, a missed change is not.

The policy `gpu` searches for a placement, so scores cannot help. It asks only whether a change could make
room (`_could_make_room`).

Sources: the hints of kube-scheduler 1.37's plugins; for groups
docs/decisions/0008-a-rejected-gang-is-retried-only-after-a-relevant-change.md.
"""

from collections.abc import Callable, Container, Mapping, Sequence
from functools import cache, partial

from msgspec.structs import replace

from ganger.domain.kube.host_ports import ports_conflict
from ganger.domain.kube.kinds import (
    DEVICE_CLASS,
    PERSISTENT_VOLUME_CLAIM,
    RESOURCE_CLAIM,
    RESOURCE_CLAIM_TEMPLATE,
)
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.pod_affinity import Peer, counts_for_spread, term_selects_peer
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.resources import PODS
from ganger.domain.nodes.pods_that_fit import count_pods_that_fit
from ganger.domain.objects import Pod, SchedulingSpec
from ganger.domain.queue.queue import ChangeKind, Entity, RefusedRequest, WakeCondition
from ganger.domain.state.state import State
lazy from ganger.domain.nodes.eligibility import fits_if_empty

_CLAIM_KINDS = (PERSISTENT_VOLUME_CLAIM.name, RESOURCE_CLAIM.name, RESOURCE_CLAIM_TEMPLATE.name)

# What a refused entity waits for


def change_kind_to_wake_on(
    state: State, entity: Entity, pods: Sequence[Pod], asks: RefusedRequest
) -> ChangeKind:
    """Return the kind of cluster change after which a refused entity should be retried.

    FREED causes the fewest retries, since most events free nothing. It suffices if all filters treat the Pods
    alike: then the same number of Pods fits, whichever nodes the first Pods take.
    """
    if state.has_claims(pods):
        return ChangeKind.CLAIM
    if any(shape.peer is not None for shape in asks.shapes) or has_topology_constraint(state, entity):
        # Any Pod, any node and the labels of nodes can count for rules about other Pods and for domains.
        return ChangeKind.RULE
    if not state.node_records:
        return ChangeKind.MOVE  # no filter has refused it yet: any node that is added can help
    if not state.has_affinity_terms and not state.config.added_plugins:
        return ChangeKind.FREED if len(asks.shapes) == 1 else ChangeKind.MOVE
    if entity.is_pod and state.has_affinity_terms:
        # A binding can help. Preempting the bound Pod evicts its whole unit, and another Pod of that unit
        # may be what bars this Pod from a node.
        return ChangeKind.MOVE
    are_alike = len(asks.shapes) == 1 and len({pod.spec.peer for pod in pods}) <= 1
    return ChangeKind.FREED if are_alike else ChangeKind.MOVE


def has_topology_constraint(state: State, entity: Entity) -> bool:
    return not entity.is_pod and any(group.topology_key for group in state.tree_of(entity).groups())


# Pods on nodes


def wake_on_pod_removed(state: State, node: str, spec: SchedulingSpec, position: int) -> None:
    """Retry the refused entities that may fit now that a Pod has left a node or lost its nomination."""
    queue = state.queue
    could_make_room = partial(_could_removal_make_room, state, node, spec)
    if spec.peer.terms is not None:  # its anti-affinity may have barred Pods from other nodes, too
        queue.record_and_wake(ChangeKind.FREED, position, could_make_room)
        return
    queue.record_change(ChangeKind.FREED, position, could_make_room)
    if not queue.any_waits_for_change:
        return
    # 1. Wake the entities that are nominated to the node, and all that need volumes or devices.
    wake_nominated_to(state, node, position)
    for wake_condition in queue.wake_conditions(ChangeKind.CLAIM):  # its claims may be free on all nodes now
        queue.wake(wake_condition, position)
    if node not in state.nodes:
        return
    facts = state.nodes.facts(node)
    # 2. Wake the entities with more Pods than fitted on the node before. A freed host port helps any number.
    before = _free_amounts_before(state, facts, _amounts_of(spec.shape))
    for wake_condition in queue.wake_conditions():
        beyond = None
        for shape in wake_condition.shapes:
            if _is_node_eligible(state, facts, shape):
                ports = ports_conflict(spec.shape.host_ports, shape.host_ports)
                beyond = _min_wake_threshold(beyond, 0 if ports else _count_fitting_pods(shape, before))
        # 3. Some entities also depend on scores, or on rules about the Pod that has left.
        if wake_condition.change_kind is not ChangeKind.FREED:
            beyond = _min_wake_threshold(
                beyond, _wake_threshold_for_pod(state, wake_condition, facts, spec.peer)
            )
        if beyond is not None:
            queue.wake(wake_condition, position, beyond=beyond)


def wake_on_pod_placed(state: State, node: str, spec: SchedulingSpec, position: int) -> None:
    """Retry the refused entities that may fit now that a Pod is placed on, or nominated to, a node."""
    queue = state.queue
    could_make_room = partial(_could_placement_matter, state, node, spec)
    if spec.peer.terms is not None:  # its affinity terms reach other nodes, too
        queue.record_and_wake(ChangeKind.MOVE, position, could_make_room)
        return
    queue.record_change(ChangeKind.MOVE, position, could_make_room)
    if not queue.any_waits_for_change or node not in state.nodes:
        return
    facts = state.nodes.facts(node)
    for wake_condition in queue.wake_conditions(ChangeKind.MOVE):
        if spec.volumes is not None and wake_condition.change_kind is ChangeKind.CLAIM:
            queue.wake(wake_condition, position)  # a volume that both use counts once toward the limit
        elif (beyond := _wake_threshold_for_pod(state, wake_condition, facts, spec.peer)) is not None:
            queue.wake(wake_condition, position, beyond=beyond)


def wake_on_pod_changed(
    state: State, node: str, before: SchedulingSpec, after: SchedulingSpec, position: int
) -> None:
    """Retry the refused entities that may fit now that the spec of a Pod on a node has changed."""
    if before.priority != after.priority or before.peer.terms != after.peer.terms:
        state.queue.record_and_wake(ChangeKind.FREED, position)
    elif requests_and_ports_of(before.shape) != requests_and_ports_of(after.shape):
        wake_on_pod_removed(state, node, before, position)
        wake_on_pod_placed(state, node, after, position)
    elif before.peer != after.peer:
        _wake_for_inter_pod_rules(state, (before.peer, after.peer), position)


def wake_on_pod_deletion(state: State, spec: SchedulingSpec, position: int) -> None:
    """Wake the entities whose spread constraints stop counting a Pod once its deletion begins."""
    _wake_for_inter_pod_rules(state, (spec.peer,), position)


def wake_nominated_to(state: State, node: str, position: int) -> None:
    """Wake the entities that are nominated to `node`: their preemption may be over, or have failed."""
    for pod in state.pods_nominated_to(node):
        if (entity := state.entity_of(pod)) is not None:
            state.queue.wake_entity(entity.name, position)


def wake_preemptors_of_unit(state: State, pod: Pod, position: int) -> None:
    """Retry the preempting groups whose victim gang may have gained this newly placed Pod.

    A gang in disruption mode `all` is evicted as a whole, so all groups nominated to its nodes are retried.
    This mirrors kube-scheduler: if a user deleted the victim, it sees no ongoing preemption, retries the
    group on a timer, and evicts the gang's new Pods. It retries a single Pod only after a helpful event.
    """
    if pod.group is None or not state.nominated:
        return
    whole = [group for group in state.chain_to_root(pod.group).groups if group.disrupted_whole]
    if not whole:
        return
    nodes = {other.node for other in state.bound_pods_below(whole[-1].kind, whole[-1].key)}
    for key in state.nominated:
        waiting = state.pods[key]
        entity = state.entity_of(waiting) if waiting.nominated in nodes else None
        if entity is not None and not entity.is_pod:
            state.queue.wake_entity(entity.name, position)


def _wake_for_inter_pod_rules(state: State, peers: tuple[Peer, ...], position: int) -> None:
    queue = state.queue
    queue.record_change(ChangeKind.RULE, position, partial(_could_make_room, state, peers))
    for wake_condition in queue.wake_conditions(ChangeKind.RULE):
        beyond = None
        for peer in peers:
            beyond = _min_wake_threshold(beyond, _wake_threshold_for_rules(state, wake_condition, peer))
        if beyond is not None:
            queue.wake(wake_condition, position, beyond=beyond)


# Volumes and devices


def wake_on_claim_change(state: State, kind: str, position: int, *, was_in_use: bool) -> None:
    """Retry the refused entities that a change of a volume or device object could help.

    The reducer itself retries the Pods that name the object. Other single Pods gain from a claim only if it
    may have released a volume or devices (`was_in_use`). A group can also gain when a claim takes them, since
    its first members may then go to other nodes.
    """
    queue = state.queue
    could_make_room = partial(_could_make_room, state, ())
    if kind == DEVICE_CLASS.name:  # it may serve an extended resource of Pods without claims
        queue.record_and_wake(ChangeKind.FREED, position)
    elif was_in_use or kind not in _CLAIM_KINDS:
        queue.record_and_wake(ChangeKind.CLAIM, position, could_make_room)
    else:
        queue.record_change(ChangeKind.CLAIM, position, could_make_room)
        for wake_condition in queue.wake_conditions(ChangeKind.CLAIM):
            queue.wake(
                wake_condition, position, beyond=0 if wake_condition.change_kind is ChangeKind.ANY else 1
            )


def claim_allocation(state: State, kind: str, key: str) -> object:
    """Return the devices or volume claim in use under this key, to detect a change; None if unused."""
    if kind == RESOURCE_CLAIM.name and key in state.devices.claims:
        return state.devices.claims[key].allocation
    if kind == PERSISTENT_VOLUME_CLAIM.name and (key in state.claims.cluster.users or state.nominated):
        return state.volumes.claims.get(key)
    return None


# Nodes


def wake_on_node_added(state: State, node: str, position: int) -> None:
    if state.nodes.pods_on_nodes.has_affinity_terms_on(node):
        state.queue.record_and_wake(ChangeKind.MOVE, position)
    _wake_for_node(state, None, state.nodes.facts(node), position)


def wake_on_node_changed(state: State, before: NodeFacts, position: int) -> None:
    """Retry the refused entities that a node update could help. `before` is the node's old state."""
    after = state.nodes.facts(before.name)
    if after == before:
        return
    if after.labels != before.labels and state.nodes.pods_on_nodes.has_affinity_terms_on(before.name):
        # Anti-affinity of Pods there now applies to another domain.
        state.queue.record_and_wake(ChangeKind.FREED, position)
    _wake_for_node(state, before, after, position)


def wake_on_node_deleted(state: State, node: str, position: int) -> None:
    wake_nominated_to(state, node, position)
    # Anti-affinity of Pods there does not apply to its domain any more.
    had_terms = state.nodes.pods_on_nodes.has_affinity_terms_on(node)
    state.queue.record_and_wake(ChangeKind.FREED if had_terms else ChangeKind.MOVE, position)


def _wake_for_node(state: State, before: NodeFacts | None, after: NodeFacts, position: int) -> None:
    queue = state.queue
    queue.record_change(ChangeKind.FREED, position)
    wake_nominated_to(state, after.name, position)
    # An eligible node can help even without more capacity. New labels may put it into another topology
    # domain, or a plugin of another package may accept it now. Such plugins are not asked, since a log is
    # read without them.
    helps_if_eligible = bool(state.config.added_plugins) or (
        before is not None and before.labels != after.labels and state.has_affinity_terms
    )
    for wake_condition in queue.wake_conditions():
        shapes = [shape for shape in wake_condition.shapes if _is_node_eligible(state, after, shape)]
        if wake_condition.change_kind is ChangeKind.FREED:
            helps = any(
                helps_if_eligible or _has_node_improved(state, shape, before, after) for shape in shapes
            )
        elif wake_condition.change_kind is ChangeKind.MOVE:
            # The score of an image depends on how many of all nodes have it.
            changes_images = before is None or before.images != after.images
            helps = (
                changes_images or bool(shapes) or _is_eligible_for_any_shape(state, before, wake_condition)
            )
        else:
            helps = True
        if helps:
            queue.wake(wake_condition, position)


def _is_node_eligible(state: State, node: NodeFacts, shape: PodShape) -> bool:
    """Whether a Pod of this shape would fit on the node if it were empty, under any scheduler profile."""
    return _eligibility_check()(node, shape, state.config.all_disabled_filters)


@cache
def _eligibility_check() -> Callable[[NodeFacts, PodShape, Container[str]], bool]:
    return fits_if_empty


def _is_eligible_for_any_shape(state: State, node: NodeFacts | None, wake_condition: WakeCondition) -> bool:
    return node is not None and any(_is_node_eligible(state, node, shape) for shape in wake_condition.shapes)


def _has_node_improved(state: State, shape: PodShape, before: NodeFacts | None, after: NodeFacts) -> bool:
    """Whether a node has just become eligible for a Pod shape, or has more of a resource it requests."""
    if before is None or not _is_node_eligible(state, before, shape):
        return True
    return any(
        int(after.allocatable.get(resource, 0)) > int(before.allocatable.get(resource, 0))
        for resource in (PODS, *dict(shape.requests))
    )


# Whether a change could make room, whatever the scores are


def _could_make_room(state: State, peers: Sequence[Peer], entity: Entity, request: RefusedRequest) -> bool:
    """Whether a change that frees no resource could allow a placement. `peers` are the changed Pods."""
    if state.config.added_plugins or state.has_claims(state.pending_pods_of(entity)):
        return True
    return any(_hard_rule_matches(state, shape, peer) for shape in request.shapes for peer in peers)


def _could_removal_make_room(
    state: State, node: str, spec: SchedulingSpec, entity: Entity, request: RefusedRequest
) -> bool:
    if _could_make_room(state, (spec.peer,), entity, request):
        return True
    if not entity.has_stopped_search and spec.extended:
        return True  # see `_could_placement_matter`
    return _is_in_the_way(state, node, spec, request, has_left=True)


def _could_placement_matter(
    state: State, node: str, spec: SchedulingSpec, entity: Entity, request: RefusedRequest
) -> bool:
    if _could_make_room(state, (spec.peer,), entity, request):
        return True
    if entity.has_stopped_search:
        return False
    # A search that has finished would find nothing again. But on other nodes it could reach its limit, which
    # is logged, so a cache must not hide that. The search also tells nodes apart by GPUs and nominations.
    if spec.extended or state.nominated or state.daemons.nominated:
        return True
    return _is_in_the_way(state, node, spec, request, has_left=False)


def _is_in_the_way(
    state: State, node: str, spec: SchedulingSpec, request: RefusedRequest, *, has_left: bool
) -> bool:
    """Whether a Pod on `node` can reduce the room for a refused entity, or could before it left."""
    has_anti_affinity = spec.peer.terms is not None and bool(spec.peer.terms.anti_affinity)
    if has_anti_affinity or node in request.reserved:
        return True
    if node not in state.nodes:
        return False
    facts = state.nodes.facts(node)
    if not any(_is_node_eligible(state, facts, shape) for shape in request.shapes):
        return False
    if any(ports_conflict(spec.shape.host_ports, shape.host_ports) for shape in request.shapes):
        return True
    taken = _amounts_of(spec.shape)
    free = _free_amounts_before(state, facts, taken if has_left else dict.fromkeys(taken, 0))
    usable = _most_usable_amounts(facts, request.shapes, request.pods)
    return any(free[resource] < usable[resource] for resource in taken if resource in usable)


def _most_usable_amounts(facts: NodeFacts, shapes: Sequence[PodShape], pods: int) -> dict[str, int]:
    """Return an upper bound on what `pods` Pods of these shapes can use of each resource of a node.

    For example, a node with 8 GPUs takes at most 8 Pods that need a GPU and up to 3 cpu. So they use at most
    24 cpu, and more free cpu than that makes no difference.
    """
    requests = [_amounts_of(shape) for shape in shapes]
    largest: dict[str, int] = {}
    for resource in {resource for each in requests for resource in each}:
        amounts = [each.get(resource, 0) for each in requests]
        largest[resource] = max(amounts)
        if smallest := min(amounts):
            pods = min(pods, int(facts.allocatable.get(resource, 0)) // smallest)
    return {resource: pods * amount for resource, amount in largest.items()}


# What was free on a node


def _amounts_of(shape: PodShape) -> dict[str, int]:
    return {PODS: 1, **{resource: int(amount) for resource, amount in shape.requests}}


def _free_amounts_before(state: State, facts: NodeFacts, freed: Mapping[str, int]) -> dict[str, int]:
    """The free amount of each resource in `freed`, before those amounts were freed on the node.

    It is negative if the node was overcommitted. Pods that are nominated to the node count as using it.
    """
    used = state.nodes.used(facts.name)
    for pod in (*state.pods_nominated_to(facts.name), *state.daemons.nominated.get(facts.name, ())):
        for resource, amount in ((PODS, 1), *pod.spec.shape.requests):
            used[resource] = used.get(resource, 0) + int(amount)
    return {
        resource: int(facts.allocatable.get(resource, 0)) - used.get(resource, 0) - amount
        for resource, amount in freed.items()
    }


def _count_fitting_pods(shape: PodShape, free: Mapping[str, int]) -> int:
    """Count the Pods of this shape that fit into the free resources. Unlisted resources set no limit."""
    return count_pods_that_fit(
        (free[name], int(n)) for name, n in ((PODS, 1), *shape.requests) if name in free
    )


def requests_and_ports_of(shape: PodShape) -> PodShape:
    return PodShape(
        requests=shape.requests,
        scored_cpu=shape.scored_cpu,
        scored_memory=shape.scored_memory,
        host_ports=shape.host_ports,
    )


# Hints from scores, and from rules about other Pods


def _wake_threshold_for_pod(
    state: State, wake_condition: WakeCondition, facts: NodeFacts, peer: Peer
) -> int | None:
    """Return the size above which refused entities are retried when another Pod comes or goes.

    The size is a Pod count; None means no retry. It is often 1, since such a change alters node scores, which
    affect only groups.
    """
    if wake_condition.change_kind is ChangeKind.ANY:
        return 0
    if wake_condition.change_kind >= ChangeKind.RULE:
        beyond = _wake_threshold_for_rules(state, wake_condition, peer)
        if beyond is not None:
            return beyond
    if any(key in facts.labels for key in wake_condition.keys):
        return 0  # groups below the root choose a topology domain by its total usage
    if wake_condition.change_kind < ChangeKind.CLAIM and not _is_eligible_for_any_shape(
        state, facts, wake_condition
    ):
        return None
    # With affinity rules around, a single Pod may preempt the new Pod, and so a unit that blocks it.
    return 0 if state.has_affinity_terms else 1


def _wake_threshold_for_rules(state: State, wake_condition: WakeCondition, peer: Peer) -> int | None:
    """Return the size above which entities are retried if their affinity or spread rules match a Pod.

    0 for a required rule; 1 for a preference, which affects only groups; None if no rule matches.
    """
    beyond = None
    for shape in wake_condition.shapes:
        if _hard_rule_matches(state, shape, peer):
            return 0
        if _preference_matches(state, shape, peer):
            beyond = 1
    return beyond


def _hard_rule_matches(state: State, shape: PodShape, peer: Peer) -> bool:
    """Whether a required affinity, anti-affinity or spread rule of the shape selects the other Pod."""
    own = shape.peer
    if own is None:
        return False
    namespaces = state.nodes.pods_on_nodes.namespaces
    terms = () if own.terms is None else (*own.terms.affinity, *own.terms.anti_affinity)
    return any(term_selects_peer(term, peer, namespaces) for term in terms) or _spread_rule_matches(
        shape, peer, hard=True
    )


def _preference_matches(state: State, shape: PodShape, peer: Peer) -> bool:
    own = shape.peer
    if own is None:
        return False
    namespaces = state.nodes.pods_on_nodes.namespaces
    preferences = () if own.terms is None else own.terms.preferred
    is_near = any(term_selects_peer(preference.term, peer, namespaces) for preference in preferences)
    return is_near or _spread_rule_matches(shape, peer, hard=False)


def _spread_rule_matches(shape: PodShape, peer: Peer, *, hard: bool) -> bool:
    """Whether a topology spread constraint of the shape selects the other Pod, even if terminating."""
    assert shape.peer is not None
    stays = replace(peer, leaving=False) if peer.leaving else peer
    return any(
        counts_for_spread(constraint, shape.peer.namespace, stays)
        for constraint in shape.spread
        if constraint.hard is hard
    )


def _min_wake_threshold(one: int | None, other: int | None) -> int | None:
    """Return the threshold that wakes more entities: the smaller number. None wakes no entity."""
    if one is None or other is None:
        return other if one is None else one
    return min(one, other)
