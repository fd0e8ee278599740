"""Where the volumes of a Pod are, and why the Pod does not fit there."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

import numpy as np

from ganger.domain.errors import PluginError
from ganger.domain.findings.phrase import phrase
from ganger.domain.kube.node_selectors import Term, term_text
from ganger.domain.kube.readable_amounts import readable, scarce_first
from ganger.domain.kube.wording import named, number_of, so_many
from ganger.domain.nodes.node_columns import Mask, NodeColumns
from ganger.domain.nodes.plugins.claims.volume_reach import reaching_all, reaching_any
from ganger.domain.nodes.plugins.registry import NODE_FILTERS
from ganger.domain.volumes.facts import SELECTED_NODE, VolumeClaimFacts
from ganger.domain.volumes.matching import available_volumes
from ganger.domain.volumes.objects import VolumeObjects
from ganger.domain.volumes.topology import in_zones, zones_of
from ganger.why.explaining.misfits.claim_obstacle import ClaimObstacle
from ganger.why.explaining.misfits.nearly_suitable import Suitability
from ganger.why.explaining.volumes.refused_pod import PodWithVolumes, subject_of

_PLACES = {"zone": "in zone", "region": "in region", "hostname": "on node"}
"""By the end of the key of a label, since drivers have keys of their own."""


class _VolumePlace(NamedTuple):
    """A claim allows only `nodes`. `text` says so, and ends with the place."""

    nodes: Mask
    text: str
    objects: tuple[str, ...]


def out_of_reach(waiting: PodWithVolumes) -> Iterator[ClaimObstacle]:
    """A sentence about the claims which allow only some nodes, if it has such claims."""
    columns = waiting.state.nodes.for_cycle().columns
    found = (place for claim in waiting.claims for place in _places(waiting.state.volumes, claim, columns))
    places = sorted((place for place in found if not place.nodes.all()), key=lambda place: place.nodes.sum())
    if not places:
        return
    first, nodes = places[0], places[0].nodes
    for other in places[1:]:
        if nodes.any() and not (nodes := nodes & other.nodes).any():
            text = f"no node reaches all its volumes: {first.text}, {other.text}"
            yield ClaimObstacle(text, first.objects + other.objects)
            return
    there = _obstacle_there(waiting, columns, nodes)
    yield there._replace(text=phrase(first.text, there.text), objects=first.objects + there.objects)


def _places(objects: VolumeObjects, claim: VolumeClaimFacts, columns: NodeColumns) -> Iterator[_VolumePlace]:
    own, storage_class = f"PersistentVolumeClaim {claim.name}", objects.class_of(claim)
    if (volume := objects.volume_of(claim)) is not None:
        text, subjects = (
            f"its disk ({own}, volume {volume.name}) is",
            (subject_of(claim), f"PersistentVolume/{volume.name}"),
        )
        if volume.affinity is not None:
            yield _VolumePlace(
                reaching_all([volume.affinity], columns), f"{text} {_where(volume.affinity)}", subjects
            )
        for zone in zones_of(volume):
            nodes = np.array([in_zones([zone], node.labels) for node in columns.facts], dtype=np.bool_)
            yield _VolumePlace(nodes, f"{text} {_where([Term((zone,), ())])}", subjects)
    elif (node := claim.selected_node) is not None:
        text = f"the annotation {SELECTED_NODE} of {own} allows only node {node}"
        yield _VolumePlace(columns.mask([node]), text, (subject_of(claim),))
    elif storage_class is not None:
        affinities = [each.affinity for each in available_volumes(objects, claim.request)]
        affinities += [storage_class.allowed_topologies] if storage_class.provisions else []
        if terms := [term for affinity in affinities for term in affinity or ()]:
            text = f"{own} can get a volume of StorageClass {storage_class.name} only {_where(terms)}"
            yield _VolumePlace(
                reaching_any(affinities, columns),
                text,
                (subject_of(claim), f"StorageClass/{storage_class.name}"),
            )


def _where(terms: Sequence[Term]) -> str:
    """`in zone a`, `on node n1`, or the terms as they are."""
    required = [each for term in terms for each in term.labels]
    if (
        len(required) == len(terms)
        and len({(each.key, each.operator) for each in required}) == 1
        and required[0].operator == "In"
    ):
        values = sorted({value for each in required for value in each.values})
        if word := _PLACES.get(required[0].key.rpartition("/")[2]):
            return f"{number_of(len(values), word, f'{word}s')} {named(values)}"
    return f"on nodes with {named(dict.fromkeys(map(term_text, terms)))}"


def _obstacle_there(waiting: PodWithVolumes, columns: NodeColumns, nodes: Mask) -> ClaimObstacle:
    """The end of the sentence: what keeps the Pod off `nodes`. Empty if they have room for it."""
    if not nodes.any():
        return ClaimObstacle(", and the cluster has no such node")
    try:
        suitable = Suitability(waiting.state, waiting.pod, waiting.now)
    except PluginError:  # a log can be read without the plugins that decided
        return ClaimObstacle("")
    shape, allowed = waiting.pod.spec.shape, nodes & suitable.allowed
    if not allowed.any():
        node = columns.facts[int(nodes.argmax())]
        said = next(
            filter(None, (each.obstacle(node, shape) for each in NODE_FILTERS)), "is refused by a plugin"
        )
        start = "but" if nodes.sum() == 1 else "where it may use no node:"
        return ClaimObstacle(f", {start} {node.name} {said}", (f"Node/{node.name}",))
    return _shortage(waiting, suitable, nodes)


def _shortage(waiting: PodWithVolumes, suitable: Suitability, nodes: Mask) -> ClaimObstacle:
    allowed, pod = nodes & suitable.allowed, waiting.pod
    no_node = "no node" if (allowed == nodes).all() else "no node that it may use"
    for resource, asked in sorted(pod.spec.shape.requests, key=lambda request: scarce_first(request[0])):
        if suitable.free(resource)[allowed].max() < int(asked):
            wanted = readable(resource, asked)
            return ClaimObstacle(f", where {no_node} has {wanted} {resource} free", resource=resource)
    room = int(suitable.places[allowed].sum())
    if not room:
        return ClaimObstacle(f", where {no_node} has room for all that it requests")
    if room <= len(waiting.other_members()):
        return ClaimObstacle(f", where there is room for only {so_many(room, 'such Pod')}")
    return ClaimObstacle("")
