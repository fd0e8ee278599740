"""The nodes that can reach a volume: by its node affinity, and by its zone labels."""

from collections.abc import Iterable, Iterator, Mapping

from ganger.domain.kube.node_selectors import Requirement, SelectorTerm, selects_labels
from ganger.domain.volumes.facts import VolumeFacts

ZONE = "topology.kubernetes.io/zone"
REGION = "topology.kubernetes.io/region"
HOSTNAME = "kubernetes.io/hostname"

_DEPRECATED_KEYS = {
    "failure-domain.beta.kubernetes.io/zone": ZONE,
    "failure-domain.beta.kubernetes.io/region": REGION,
}
_CURRENT_KEYS = {**_DEPRECATED_KEYS, ZONE: ZONE, REGION: REGION}
ZONE_KEYS = frozenset(_CURRENT_KEYS)
"""Labels in which a volume can have several values, as `a__b`."""
TOPOLOGY_ALIASES = {
    **_DEPRECATED_KEYS,
    "topology.disk.csi.azure.com/zone": ZONE,
    "topology.ebs.csi.aws.com/zone": ZONE,
    "topology.gke.io/zone": ZONE,
}
"""The labels that Karpenter takes for the zone or the region: deprecated ones, and those of CSI drivers."""

Reach = tuple[SelectorTerm, ...] | None
"""Terms of which a node must meet one; None allows all nodes."""


def node_matches_terms(terms: Reach, labels: Mapping[str, str]) -> bool:
    """Whether node labels match a volume's node affinity. As in Kubernetes, `matchFields` is ignored."""
    return terms is None or any(
        (term.labels or term.fields) and selects_labels(term.labels, labels) for term in terms
    )


def label_keys_in(terms: Reach) -> set[str]:
    return {required.key for term in terms or () for required in term.labels}


def zone_requirements(volume: VolumeFacts) -> Iterator[Requirement]:
    """Yield a node requirement for each zone or region label of a volume.

    The value `a__b` allows zone `a` or zone `b`. A value with an empty part is ignored.
    """
    for key in _CURRENT_KEYS:
        values = tuple(value.strip() for value in volume.labels.get(key, "").split("__"))
        if all(values):
            yield Requirement(key, "In", values)


def is_node_in_zones(zones: Iterable[Requirement], labels: Mapping[str, str]) -> bool:
    """Whether a node meets a volume's zone requirements. A node with no zone or region label passes."""
    if not any(key in labels for key in _CURRENT_KEYS):
        return True
    return all(labels.get(zone.key, labels.get(_CURRENT_KEYS[zone.key])) in zone.values for zone in zones)


def _narrowest_requirement(term: SelectorTerm) -> Requirement | None:
    """The `In` requirement of `term` which probably allows the fewest nodes; None if it has none."""
    listed = (each for each in term.labels if each.operator == "In")
    return min(listed, key=lambda each: (each.key != HOSTNAME, each.key in _CURRENT_KEYS), default=None)


class NodeAffinityIndex[T]:
    """An index of volumes or storage capacities by node affinity, to find those that a node can reach.

    With local disks there are as many affinities as nodes, so each is indexed by one label that it requires.
    """

    def __init__(self, items: Iterable[tuple[Reach, T]]) -> None:
        grouped: dict[Reach, list[T]] = {}
        for terms, item in items:
            grouped.setdefault(terms, []).append(item)
        self._groups = list(grouped.items())
        self.keys = {key for terms in grouped for key in label_keys_in(terms)}
        """The labels that `item_groups_for_node` reads."""
        self._by_label: dict[str, dict[str, list[int]]] = {}
        self._unfiled: list[int] = []
        for number, terms in enumerate(grouped):
            for required in [None] if terms is None else map(_narrowest_requirement, terms):
                self._index_group(number, required)

    def _index_group(self, number: int, required: Requirement | None) -> None:
        if required is None:
            self._unfiled.append(number)
            return
        for value in required.values:
            self._by_label.setdefault(required.key, {}).setdefault(value, []).append(number)

    def item_groups_for_node(self, labels: Mapping[str, str]) -> list[list[T]]:
        """Return the items that a node can reach, grouped by equal node affinity, in insertion order."""
        numbers = self._unfiled.copy()
        for key, by_value in self._by_label.items():
            if key in labels:
                numbers += by_value.get(labels[key], ())
        groups = (self._groups[number] for number in dict.fromkeys(numbers))
        return [items for terms, items in groups if node_matches_terms(terms, labels)]
