"""Turns the places of a Pod's disks into node affinity, so that they limit nodes, pools and groups alike.

The result never excludes a node that the volume plugins allow. It may allow a node that they refuse.
"""

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.node_selectors import Requirement, SelectorTerm, selects_labels
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.domain.volumes.facts import VolumeClaimFacts
from ganger.domain.volumes.supply import available_volumes, prebound_volume
from ganger.domain.volumes.topology import TOPOLOGY_ALIASES, Reach, is_node_in_zones, zone_requirements
from ganger.interpreting.workloads.jobs.per_state import once_per_state
lazy from ganger.domain.nodes.plugins.claims.volume_binding import VolumeBinding
lazy from ganger.domain.nodes.plugins.claims.volume_zone import VolumeZone

_MAX_TERMS: Final = 64
"""The alternatives of several disks multiply. A disk that would exceed this number is left out."""


class DiskRequirement(Requirement, frozen=True):
    """A requirement that comes from a volume, so that no change of the Pod's selectors lifts it."""


def shape_with_disks(state: State, pod: Pod) -> PodShape:
    """Return the Pod's shape, with the places of its disks as part of its required node affinity."""
    shape = pod.spec.shape
    if pod.spec.volumes is None:
        return shape
    claims = filter(None, map(state.volumes.claims.get, pod.spec.volumes.claim_keys(pod.key)))
    disabled = state.profile_for([pod]).disabled_filters
    for terms in dict.fromkeys(each for claim in claims for each in _places_of(state, claim, disabled)):
        if terms and all(term.labels for term in terms):
            shape = _confined_to(shape, terms)
    return shape


def shape_without_disks(shape: PodShape) -> PodShape:
    """Return the shape that `shape_with_disks` was given, or a shape that selects the same nodes."""
    if not disk_requirements(shape):
        return shape
    terms = (
        replace(term, labels=tuple(each for each in term.labels if not isinstance(each, DiskRequirement)))
        for term in shape.required or ()
    )
    own = dict.fromkeys(term for term in terms if term.labels or term.fields)
    return replace(shape, required=tuple(own) or None)


def disk_requirements(shape: PodShape) -> list[DiskRequirement]:
    requirements = dict.fromkeys(each for term in shape.required or () for each in term.labels)
    return [each for each in requirements if isinstance(each, DiskRequirement)]


def _places_of(state: State, claim: VolumeClaimFacts, disabled_filters: tuple[str, ...]) -> Iterator[Reach]:
    """Yield the affinities that a node must all meet: of the claim's volume, or of a future volume."""
    objects = state.volumes
    volume = objects.volume_of(claim)
    if VolumeBinding.name not in disabled_filters:
        yield _place_of_future_volume(state, claim) if volume is None else volume.affinity
    if volume is not None and VolumeZone.name not in disabled_filters:
        yield from (_place_of_zone_label(state, zone) for zone in zone_requirements(volume))


def _place_of_future_volume(state: State, claim: VolumeClaimFacts) -> Reach:
    """Return the `allowedTopologies` of the claim's class, unless an existing volume may serve the claim."""
    objects = state.volumes
    storage_class = objects.class_of(claim)
    if storage_class is None or not (storage_class.allowed_topologies and objects.has_delayed_binding(claim)):
        return None
    if prebound_volume(objects, claim) or available_volumes(objects, claim.request):
        return None
    return storage_class.allowed_topologies


def _place_of_zone_label(state: State, zone: Requirement) -> Reach:
    """Return None if some node passes without the label, as a node without any zone does."""
    places = _places_by_zone_label(state)
    if zone not in places:
        required = (replace(zone, key=TOPOLOGY_ALIASES.get(zone.key, zone.key)),)
        labels = (state.nodes.facts(name).labels for name in state.nodes.names())
        is_exact = all(selects_labels(required, each) for each in labels if is_node_in_zones([zone], each))
        places[zone] = (SelectorTerm(required, ()),) if is_exact else None
    return places[zone]


@once_per_state
def _places_by_zone_label(_: State) -> dict[Requirement, Reach]:
    return {}


def _confined_to(shape: PodShape, places: tuple[SelectorTerm, ...]) -> PodShape:
    own_terms = [SelectorTerm((), ())]
    if shape.required is not None:
        own_terms = [term for term in shape.required if term.labels or term.fields]
    if len(own_terms) * len(places) > _MAX_TERMS:
        return shape
    terms = []
    for place in places:
        added = [DiskRequirement(each.key, each.operator, each.values) for each in place.labels]
        terms += [replace(own, labels=tuple(dict.fromkeys((*own.labels, *added)))) for own in own_terms]
    return replace(shape, required=tuple(terms))
