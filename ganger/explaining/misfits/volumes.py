"""The sentences about volumes for Pods that fit on no node."""

from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

import numpy as np

from ganger.domain.errors import PluginError
from ganger.domain.events import NodeReason, ShapeFinding
from ganger.domain.kube.kinds import PERSISTENT_VOLUME, STORAGE_CLASS
from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.node_selectors import SelectorTerm, term_text
from ganger.domain.kube.phrase import Private, Ref, RefList, phrase
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import format_amount, format_amount_pair, gpus_first_key
from ganger.domain.kube.resources import MEMORY
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.nodes.plugins.claims.node_volume_limits import (
    NodeVolumeLimits,
    attached_volumes,
    first_driver_over_limit,
    node_lacks_required_driver,
    unused_attached_volumes,
)
from ganger.domain.nodes.plugins.claims.volume_binding import (
    NO_STORAGE,
    NO_VOLUME,
    OUT_OF_REACH,
    nodes_reaching_all_volumes,
    nodes_reaching_any_volume,
)
from ganger.domain.nodes.plugins.claims.volume_restrictions import CLAIM_IN_USE, DISK_IN_USE, disk_conflicts
from ganger.domain.nodes.plugins.claims.volume_zone import OTHER_ZONE
from ganger.domain.nodes.plugins.node_affinity import NodeAffinityPlugin
from ganger.domain.nodes.plugins.registry import NODE_FILTERS
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.state.unread_claims import claims_that_can_be_evaluated, never_read_kinds
from ganger.domain.volumes.facts import SELECTED_NODE, VolumeClaimFacts, VolumeFacts, VolumeNeeds
from ganger.domain.volumes.objects import VolumeObjects
from ganger.domain.volumes.supply import (
    NoVolumeReason,
    UnservedClaim,
    available_volumes,
    claim_sort_key,
    find_volume_mismatch,
    find_volumes_on_node,
    storage_capacities_on,
    to_delayed_claim,
)
from ganger.domain.volumes.topology import is_node_in_zones, node_matches_terms, zone_requirements
from ganger.explaining.analysis import ClaimObstacle
from ganger.explaining.misfits.nearly_suitable import NodeSuitability, first_waiting_pod
from ganger.interpreting.workloads.controllers.disk_affinity import disk_requirements, shape_with_disks

_PLACES = {"zone": "in zone", "region": "in region", "hostname": "on node"}
"""By the end of the key of a label, since drivers have keys of their own."""


class PodWithVolumes(NamedTuple):
    """A waiting Pod and the volumes that it needs, in a state in which its refused gang is not placed."""

    state: State
    pod: Pod
    needs: VolumeNeeds
    now: int

    @property
    def claims(self) -> list[VolumeClaimFacts]:
        """The Pod's PersistentVolumeClaims that exist."""
        return _claims_of(self.state, self.pod)

    def other_members(self) -> list[Pod]:
        """Return the other pending Pods of the same group or tree of groups."""
        entity = self.state.entity_of(self.pod)
        return (
            []
            if entity is None
            else [each for each in self.state.pending_pods_of(entity) if each is not self.pod]
        )

    def members_using(self, claim: VolumeClaimFacts) -> list[Pod]:
        others = self.other_members()
        return [
            each
            for each in others
            if each.spec.volumes and claim.key in each.spec.volumes.claim_keys(each.key)
        ]


def obstacle_naming_claim(claim: VolumeClaimFacts, text: str, *more: str) -> ClaimObstacle:
    return ClaimObstacle(f"PersistentVolumeClaim {claim.name} {text}", (_claim_subject(claim), *more))


def _claim_subject(claim: VolumeClaimFacts) -> str:
    return f"PersistentVolumeClaim/{claim.key}"


def volume_obstacles(state: State, shape: ShapeFinding, now: int) -> list[ClaimObstacle]:
    """Return the volume obstacles of the first waiting Pod of `shape`, the most important first.

    Empty if no volume plugin has refused it. These plugins see only nodes that have room for the Pod.
    """
    pods = (state.pods[key] for key in shape.pods if key in state.pods)
    pod = next((pod for pod in pods if pod.node is None and not pod.terminal), None)
    if pod is None or (needs := claims_that_can_be_evaluated(state, pod).volumes) is None:
        return []
    waiting = PodWithVolumes(state, pod, needs, now)
    if not shape.nodes:
        return list(_explain_unusable_claims(waiting))
    said = [each for reason in shape.nodes for each in _explain_volume_filter_reason(waiting, reason)]
    if any(reason.reason in (OUT_OF_REACH, OTHER_ZONE, NO_VOLUME) for reason in shape.nodes):
        said += _explain_volume_topology(waiting)
    return list(dict.fromkeys(said))


def _explain_volume_filter_reason(waiting: PodWithVolumes, reason: NodeReason) -> Iterable[ClaimObstacle]:
    node = next((name for name in reason.examples if name in waiting.state.nodes), None)
    if node is None:
        return ()
    if reason.reason == CLAIM_IN_USE:
        return _explain_claims_in_use(waiting)
    if reason.reason == DISK_IN_USE:
        return _explain_disk_conflicts(waiting, node)
    if reason.reason in (NO_VOLUME, NO_STORAGE):
        return _explain_unserved_claims(waiting, waiting.state.nodes.facts(node))
    return _explain_attach_limits(waiting, node) if reason.filter == NodeVolumeLimits.name else ()


# Which other Pods use what the volumes of a Pod need: a claim, a disk, or the attachments of a node.


def _explain_claims_in_use(waiting: PodWithVolumes) -> Iterator[ClaimObstacle]:
    state = waiting.state
    for claim in (each for each in waiting.claims if each.is_read_write_once_pod):
        if users := state.claims.cluster.users.get(claim.key):
            user = state.pods[min(users)]
            yield obstacle_naming_claim(
                claim, f"is ReadWriteOncePod, and Pod {user.key} on {user.node} uses it", user.subject
            )
            if waiting.pod.group is not None and user.spec.priority < waiting.pod.spec.priority:
                yield ClaimObstacle("Kubernetes does not evict a Pod to free such a claim for a group")
        elif members := waiting.members_using(claim):
            yield obstacle_naming_claim(claim, f"is ReadWriteOncePod, but {len(members) + 1} members use it")


def _explain_disk_conflicts(waiting: PodWithVolumes, node: str) -> Iterator[ClaimObstacle]:
    there = waiting.state.claims.cluster.pods_on.get(node, {})
    members = {each.key: each.spec.volumes for each in waiting.other_members() if each.spec.volumes}
    if conflicts := disk_conflicts(waiting.needs.disks, there) or disk_conflicts(
        waiting.needs.disks, members
    ):
        disk, user = min(conflicts)
        other = f"Pod/{user}"
        yield ClaimObstacle(
            ("it cannot share a node with ", RefList.of(other), f", because both use {disk}"), (other,)
        )


def _explain_attach_limits(waiting: PodWithVolumes, node: str) -> Iterator[ClaimObstacle]:
    objects, subjects = waiting.state.volumes, (f"CSINode/{node}",)
    pod_volumes = attached_volumes(objects, {waiting.pod.key: waiting.needs})
    for volume, claim in pod_volumes.items():
        if node_lacks_required_driver(objects, node, volume.driver):
            yield obstacle_naming_claim(
                objects.claims[claim],
                f"needs the CSI driver {volume.driver}, which {node} does not have",
                *subjects,
            )
            return
    there, limits = (
        attached_volumes(objects, waiting.state.claims.cluster.pods_on.get(node, {})),
        objects.attach_limits_on(node),
    )
    new = [each.driver for each in pod_volumes if each not in there and limits.get(each.driver) is not None]
    left = unused_attached_volumes(objects, node, there)
    there |= left
    full = first_driver_over_limit(limits, there, new)
    if full or (new and waiting.other_members()):
        driver = full or new[0]
        used = sum(volume.driver == driver for volume in there)
        most = count_noun(limits[driver] or 0, "volume")
        limit = f"{node} can attach {most} of {driver} and has {used}"
        needs = f"it needs {new.count(driver)} more" + ("" if full else " after those of other members")
        users = sorted(waiting.state.claims.cluster.pods_on.get(node, {}))[:1] if full else ()
        yield ClaimObstacle(f"{limit}, but {needs}", (*subjects, *(f"Pod/{key}" for key in users)))
        if names := [name for volume, name in left.items() if volume.driver == driver]:
            unused = tuple(f"VolumeAttachment/{name}" for name in names)
            which = Private(Ref.parse(unused[0]), f": {first_few(names)}", "")
            yield ClaimObstacle(
                (f"no Pod on {node} uses {len(names)} of its VolumeAttachments", which), unused
            )


# Where the volumes of a Pod are, and why the Pod does not fit there.


class _NodeRestriction(NamedTuple):
    """The nodes to which a PersistentVolumeClaim restricts a Pod, and a sentence that says so."""

    nodes: Mask
    text: str
    objects: tuple[str, ...]


def counted_shape_of(state: State, pod: Pod) -> PodShape:
    """Return the shape by which to count the Pod's room: with its disks, if they exclude some of its nodes.

    If they exclude all, the sentences of this module say more than a count.
    """
    own = pod.spec.shape
    if (confined := shape_with_disks(state, pod)) is own:
        return own
    columns = state.nodes.current_columns()
    selected = columns.memoized(_count_selected_nodes, own)
    return confined if 0 < columns.memoized(_count_selected_nodes, confined) < selected else own


def _count_selected_nodes(columns: NodeColumns, shape: PodShape) -> int:
    return int(np.count_nonzero(~NodeAffinityPlugin().refused_nodes(columns, shape)))


def reasons_about_place_of_disks(state: State, shape: ShapeFinding) -> tuple[str, ...]:
    """Return the reasons of the volume plugins for which `counted_shape_of` accounts."""
    pod = first_waiting_pod(state, shape)
    if pod is None or pod.spec.volumes is None or not disk_requirements(counted_shape_of(state, pod)):
        return ()
    unbound = (each for each in _claims_of(state, pod) if not each.is_bound)
    classes = map(state.volumes.class_of, unbound)
    if all(each and each.has_provisioner for each in classes):
        return OUT_OF_REACH, OTHER_ZONE, NO_VOLUME
    return OUT_OF_REACH, OTHER_ZONE


def describe_place_of_disks(state: State, pod: Pod) -> str:
    """Say where the volume is that leaves the Pod the fewest nodes; empty if all nodes reach all volumes."""
    places = _node_restrictions(state, pod, state.nodes.current_columns())
    return places[0].text if places else ""


def _claims_of(state: State, pod: Pod) -> list[VolumeClaimFacts]:
    keys = pod.spec.volumes.claim_keys(pod.key) if pod.spec.volumes else ()
    return list(filter(None, map(state.volumes.claims.get, keys)))


def _node_restrictions(state: State, pod: Pod, columns: NodeColumns) -> list[_NodeRestriction]:
    """Return the restrictions that exclude a node, the narrowest first."""
    claims = _claims_of(state, pod)
    places = (each for claim in claims for each in _node_restrictions_of_claim(state.volumes, claim, columns))
    return sorted((place for place in places if not place.nodes.all()), key=lambda place: place.nodes.sum())


def _explain_volume_topology(waiting: PodWithVolumes) -> Iterator[ClaimObstacle]:
    """Yield an obstacle about the Pod's claims that allow only some nodes, if it has any."""
    columns = waiting.state.nodes.current_columns()
    places = _node_restrictions(waiting.state, waiting.pod, columns)
    if not places:
        return
    first, nodes = places[0], places[0].nodes
    for other in places[1:]:
        if nodes.any() and not (nodes := nodes & other.nodes).any():
            objects = first.objects + other.objects
            yield ClaimObstacle("no node can reach all its volumes", objects, more=(first.text, other.text))
            return
    there = _obstacle_on_volume_nodes(waiting, columns, nodes)
    yield there._replace(text=phrase(first.text, there.text), objects=first.objects + there.objects)


def _node_restrictions_of_claim(
    objects: VolumeObjects, claim: VolumeClaimFacts, columns: NodeColumns
) -> Iterator[_NodeRestriction]:
    claim_text, storage_class = f"PersistentVolumeClaim {claim.name}", objects.class_of(claim)
    if (volume := objects.volume_of(claim)) is not None:
        text, subjects = (
            f"its disk ({claim_text}, volume {volume.name}) is",
            (_claim_subject(claim), f"PersistentVolume/{volume.name}"),
        )
        if volume.affinity is not None:
            yield _NodeRestriction(
                nodes_reaching_all_volumes([volume.affinity], columns),
                f"{text} {_describe_location(volume.affinity)}",
                subjects,
            )
        for zone in zone_requirements(volume):
            nodes = np.array(
                [is_node_in_zones([zone], node.labels) for node in columns.facts], dtype=np.bool_
            )
            yield _NodeRestriction(
                nodes, f"{text} {_describe_location([SelectorTerm((zone,), ())])}", subjects
            )
    elif (node := claim.selected_node) is not None:
        text = f"the annotation {SELECTED_NODE} of {claim_text} allows only node {node}"
        yield _NodeRestriction(columns.mask_of_names([node]), text, (_claim_subject(claim),))
    elif storage_class is not None:
        affinities = [each.affinity for each in available_volumes(objects, claim.request)]
        affinities += [storage_class.allowed_topologies] if storage_class.has_provisioner else []
        if terms := [term for affinity in affinities for term in affinity or ()]:
            text = (
                f"{claim_text} can get a volume of StorageClass "
                f"{storage_class.name} only {_describe_location(terms)}"
            )
            yield _NodeRestriction(
                nodes_reaching_any_volume(affinities, columns),
                text,
                (_claim_subject(claim), f"StorageClass/{storage_class.name}"),
            )


def _describe_location(terms: Sequence[SelectorTerm]) -> str:
    """Format node selector terms as `in zone a`, `on node n1`, or else in full."""
    required = [each for term in terms for each in term.labels]
    if (
        len(required) == len(terms)
        and len({(each.key, each.operator) for each in required}) == 1
        and required[0].operator == "In"
    ):
        values = sorted({value for each in required for value in each.values})
        if word := _PLACES.get(required[0].key.rpartition("/")[2]):
            return f"{by_count(len(values), word, f'{word}s')} {first_few(values)}"
    return f"on nodes with {first_few(dict.fromkeys(map(term_text, terms)))}"


def _obstacle_on_volume_nodes(waiting: PodWithVolumes, columns: NodeColumns, nodes: Mask) -> ClaimObstacle:
    """Return a clause on why the Pod does not fit on the nodes that reach its volumes; empty if it does."""
    if not nodes.any():
        return ClaimObstacle(", and the cluster has no node there")
    try:
        suitable = NodeSuitability(waiting.state, waiting.pod, waiting.now)
    except PluginError:  # a log can be read without the plugins that decided
        return ClaimObstacle("")
    shape, allowed = waiting.pod.spec.shape, nodes & suitable.allowed
    if not allowed.any():
        node = columns.facts[int(nodes.argmax())]
        said = next(
            filter(None, (each.describe_blocking_trait(node, shape) for each in NODE_FILTERS)),
            "is rejected by a plugin",
        )
        why = f"{node.name} {said}"
        text = f", but {why}" if nodes.sum() == 1 else f", where no node is eligible ({why})"
        return ClaimObstacle(text, (f"Node/{node.name}",))
    return _shortage_on_volume_nodes(waiting, suitable, nodes)


def _shortage_on_volume_nodes(
    waiting: PodWithVolumes, suitable: NodeSuitability, nodes: Mask
) -> ClaimObstacle:
    allowed, pod = nodes & suitable.allowed, waiting.pod
    no_node = "no node" if (allowed == nodes).all() else "no eligible node"
    for resource, asked in sorted(pod.spec.shape.requests, key=lambda request: gpus_first_key(request[0])):
        if suitable.free_per_node(resource)[allowed].max() < int(asked):
            wanted = format_amount(resource, asked)
            return ClaimObstacle(f", where {no_node} has {wanted} {resource} free", resource=resource)
    room = int(suitable.fitting_pods_per_node[allowed].sum())
    if not room:
        return ClaimObstacle(f", where {no_node} has enough free capacity for it")
    if room <= len(waiting.other_members()):
        return ClaimObstacle(f", where only {count_noun(room, 'such Pod')} {by_count(room, 'fits', 'fit')}")
    return ClaimObstacle("")


# Why a claim cannot be used, or gets no volume.


def _explain_unusable_claims(waiting: PodWithVolumes) -> Iterator[ClaimObstacle]:
    """Yield an obstacle for each of the Pod's claims that is missing, lost, terminating or unbound."""
    objects, pod = waiting.state.volumes, waiting.pod
    for use in waiting.needs.claims:
        key = use.claim_key_for_pod(pod.key)
        if (claim := objects.claims.get(key)) is None:
            missing = (
                f"was not created yet for its ephemeral volume {use.name}"
                if use.ephemeral
                else f"does not exist in namespace {pod.namespace}"
            )
            ref = Ref.parse(f"PersistentVolumeClaim/{key}")
            absent = () if use.ephemeral else (ref,)
            yield ClaimObstacle(f"{ref.kind_and_name} {missing}", (ref.subject,), absent=absent)
        elif claim.phase == "Lost" or (claim.is_bound and objects.volume_of(claim) is None):
            yield obstacle_naming_claim(claim, f"has lost its volume {claim.volume}")
        elif claim.deleting:
            yield obstacle_naming_claim(claim, "is being deleted")
        elif use.ephemeral and claim.owner_uid != pod.uid:
            yield obstacle_naming_claim(
                claim, f"has the name for its ephemeral volume {use.name}, but was not created for this Pod"
            )
        elif not claim.is_bound and not objects.has_delayed_binding(claim):
            yield _explain_unbound_claim(objects, claim)


def _explain_unbound_claim(objects: VolumeObjects, claim: VolumeClaimFacts) -> ClaimObstacle:
    if claim.volume is None and claim.request.storage_class and objects.class_of(claim) is None:
        absent = Ref("StorageClass", "", claim.request.storage_class)
        effect = f"PersistentVolumeClaim {claim.name} names that StorageClass, so it is not bound"
        subjects = (_claim_subject(claim),)
        return ClaimObstacle(
            f"{absent.kind_and_name} does not exist", subjects, absent=(absent,), more=(effect,)
        )
    why, *more = _unbound_reasons(objects, claim)
    obstacle = obstacle_naming_claim(claim, f"is not bound because {why}")._replace(more=tuple(more))
    if claim.volume is not None and objects.volume_of(claim) is None:
        return obstacle._replace(absent=(Ref("PersistentVolume", "", claim.volume),))
    return obstacle


def describe_claim_binding(state: State, claim: VolumeClaimFacts) -> str:
    """Describe a PersistentVolumeClaim's state: `is bound to volume v`, or `is not bound` and why."""
    if claim.is_bound:
        return f"{'has lost its' if claim.phase == 'Lost' else 'is bound to'} volume {claim.volume}"
    if state.volumes.has_delayed_binding(claim) and claim.selected_node is None:
        return "is not bound: it waits until a node is chosen for a Pod which uses it"
    if state.observed is not None and never_read_kinds(state, STORAGE_CLASS, PERSISTENT_VOLUME):
        return "is not bound"
    return f"is not bound: {'; '.join(_unbound_reasons(state.volumes, claim))}"


def _unbound_reasons(objects: VolumeObjects, claim: VolumeClaimFacts) -> tuple[str, ...]:
    """Return why a claim is not bound, and then further facts."""
    if claim.volume is not None:
        return (f"its volume {claim.volume} {_describe_volume_state(objects.volume_of(claim), claim)}",)
    storage_class = objects.class_of(claim)
    if storage_class is None and claim.request.storage_class:
        return (f"its StorageClass {claim.request.storage_class} does not exist",)
    if storage_class is not None and storage_class.has_provisioner:
        return (f"{storage_class.provisioner} (StorageClass {storage_class.name}) has created no volume",)
    return _describe_volume_mismatch(objects, claim)


def _describe_volume_state(volume: VolumeFacts | None, claim: VolumeClaimFacts) -> str:
    if volume is None:
        return "does not exist"
    if volume.phase in ("Released", "Failed"):
        return f"is {volume.phase}"
    if volume.claim is not None and not volume.refers_to_claim(claim):
        return "belongs to another claim"
    return find_volume_mismatch(volume, claim.request) or "is waiting for the PV controller"


def _describe_volume_mismatch(objects: VolumeObjects, claim: VolumeClaimFacts) -> tuple[str, ...]:
    """Say that no PersistentVolume of the claim's StorageClass matches it, and why, unclaimed ones first.

    Volumes claimed by other namespaces are only counted, since a volume's name often reveals its claim.
    """
    name = claim.request.storage_class
    start = f"StorageClass {name} creates no volumes" if name else "it has no StorageClass"
    volumes = [volume for volume in objects.volumes.values() if volume.storage_class == name]
    volumes.sort(key=lambda volume: (volume.claim is not None, volume.name))
    namespace = claim.key.partition("/")[0]
    near = [each for each in volumes if each.claim is None or each.claim.startswith(f"{namespace}/")]
    flaws = (
        [first_few(f"volume {volume.name} {_describe_volume_state(volume, claim)}" for volume in near)]
        if near
        else []
    )
    if others := len(volumes) - len(near):
        flaws.append(f"other namespaces have claimed {count_noun(others, 'volume')}")
    return f"{start}, and no volume matches", *flaws


def _explain_unserved_claims(waiting: PodWithVolumes, node: NodeFacts) -> Iterator[ClaimObstacle]:
    """Explain why a WaitForFirstConsumer claim gets no volume on `node`, unless its volumes are elsewhere."""
    objects = waiting.state.volumes
    claims = sorted(
        filter(objects.has_delayed_binding, waiting.claims),
        key=lambda one: claim_sort_key(to_delayed_claim(objects, one)),
    )
    result = find_volumes_on_node(objects, [to_delayed_claim(objects, claim) for claim in claims], node)
    if not isinstance(result, UnservedClaim):
        yield from _explain_volumes_taken_by_gang(waiting, claims)
        return
    claim = claims[result.number]
    if result.lack is NoVolumeReason.CAPACITY:
        yield obstacle_naming_claim(claim, _describe_storage_shortage(objects, claim, node))
    elif result.lack is NoVolumeReason.PROVISIONER:
        free = available_volumes(objects, claim.request)
        if not free:
            why, *more = _describe_volume_mismatch(objects, claim)
            yield obstacle_naming_claim(claim, f"is not bound because {why}")._replace(more=tuple(more))
        elif any(node_matches_terms(volume.affinity, node.labels) for volume in free):
            yield obstacle_naming_claim(
                claim, f"gets no volume on {node.name} because other claims of the Pod take all that match"
            )


def _describe_storage_shortage(objects: VolumeObjects, claim: VolumeClaimFacts, node: NodeFacts) -> str:
    name = claim.request.storage_class
    sizes = [each.largest_volume for each in storage_capacities_on(objects, name, node)]
    asked, largest = format_amount_pair(MEMORY, claim.request.size, max(sizes, default=0))
    has = f"can provide only {largest}" if sizes else "has no CSIStorageCapacity"
    return f"requests {asked}, but StorageClass {name} {has} on {node.name}"


def _explain_volumes_taken_by_gang(
    waiting: PodWithVolumes, claims: Sequence[VolumeClaimFacts]
) -> Iterator[ClaimObstacle]:
    """Explain how earlier members take the volumes that the Pod alone would get."""
    for claim in claims if waiting.other_members() else ():
        free = available_volumes(waiting.state.volumes, claim.request)
        if sharing := waiting.members_using(claim):
            place = "reach the volume" if free else "fit on the node"
            yield obstacle_naming_claim(
                claim,
                f"has no volume yet, so all {len(sharing) + 1} members with it must {place} of the first one",
            )
        elif free:
            there = f"{count_noun(len(free), 'free volume')} ({first_few(volume.name for volume in free)})"
            yield obstacle_naming_claim(claim, f"matches only {there}, which other members need, too")
