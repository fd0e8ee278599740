"""Required topologies in the words of other systems. ganger honours each or refuses the gang.

One that names a node label becomes the topology constraint of the whole gang. Soft ones are not read here.
Sources: Kueue, topology_types.go and the topology ungater; KAI, the constants of the podgrouper;
Volcano, parseNetworkTopologyFromPod.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from ganger.domain.state.stored_manifests import REQUIRED_TOPOLOGY
from ganger.interpreting.workloads.trimming.declaration import SLICE_TOPOLOGY

KAI_PLACEMENT: Final = "kai.scheduler/topology-required-placement"
_KUEUE_ANNOTATIONS: Final = (REQUIRED_TOPOLOGY, SLICE_TOPOLOGY, f"{SLICE_TOPOLOGY}-constraints")
_KAI_ANNOTATIONS: Final = (KAI_PLACEMENT, "kai.scheduler/segment-topology-required-placement")
_VOLCANO_MODE: Final = "volcano.sh/network-topology-mode"
_VOLCANO_TIER: Final = "volcano.sh/network-topology-highest-tier"

REQUIRED_TOPOLOGY_ANNOTATIONS: Final = (*_KUEUE_ANNOTATIONS, *_KAI_ANNOTATIONS, _VOLCANO_MODE, _VOLCANO_TIER)
"""The annotations with which a Pod can require a topology."""

_ADMITTED_BY_KUEUE: Final = frozenset({"kueue.x-k8s.io/workload", "kueue.x-k8s.io/podset"})
_LABEL_KEY: Final = re.compile(r"([a-z0-9][-a-z0-9.]{0,252}/)?[A-Za-z0-9][-A-Za-z0-9_.]{0,62}")


class TopologyRequirement(NamedTuple):
    """A demand that a gang run in one domain of a node label. An empty `label` marks an unsupported one."""

    field: str
    label: str = ""


class GangTopology(NamedTuple):
    """The node label that defines a gang's topology domain, or the reason why the gang is refused."""

    label: str | None = None
    refusal: str = ""


def pod_topology_requirements(
    annotations: Mapping[str, str], labels: Mapping[str, str], selector: Mapping[str, str]
) -> Iterator[TopologyRequirement]:
    """Yield a Pod's required topologies, except those that Kueue already enforces by its nodeSelector.

    Kueue selects by all levels of its Topology, or by the hostname alone if that is the lowest.
    """
    is_admitted = not _ADMITTED_BY_KUEUE.isdisjoint({*annotations, *labels})
    is_placed = is_admitted and "kubernetes.io/hostname" in selector
    for name in _KUEUE_ANNOTATIONS:
        value = annotations.get(name)
        if value and not is_placed and not any(key == value or f'"{key}"' in value for key in selector):
            yield _parse_requirement(name, value)
    yield from job_topology_requirements(annotations)
    mode = annotations.get(_VOLCANO_MODE)
    if (mode is not None or _VOLCANO_TIER in annotations) and (mode or "").lower() != "soft":
        yield _parse_requirement(_VOLCANO_TIER if mode is None else _VOLCANO_MODE, "")


def job_topology_requirements(annotations: Mapping[str, str]) -> Iterator[TopologyRequirement]:
    """Yield the topologies that KAI's annotations require. KAI reads them on the owner of the Pods, too."""
    return (_parse_requirement(name, annotations[name]) for name in _KAI_ANNOTATIONS if annotations.get(name))


def _parse_requirement(annotation: str, value: str) -> TopologyRequirement:
    is_label = annotation in (REQUIRED_TOPOLOGY, KAI_PLACEMENT) and _LABEL_KEY.fullmatch(value)
    return TopologyRequirement(f"annotation {annotation}", value if is_label else "")


def resolve_gang_topology(required: Iterable[TopologyRequirement], own_label: str | None) -> GangTopology:
    """Merge a gang's topology requirements and its group's `own_label` into one node label, or refuse."""
    requirements = sorted(set(required))
    for each in requirements:
        if not each.label:
            rule = "ganger can only keep a whole gang in one domain of a node label"
            return GangTopology(
                own_label, f"{each.field} requires a topology that cannot be honoured: {rule}"
            )
    labels = sorted({each.label for each in requirements} | ({own_label} if own_label else set()))
    if len(labels) > 1:
        text = f"the gang requires the topologies {labels[0]} and {labels[1]}, but ganger can honour only one"
        return GangTopology(own_label, f"{requirements[0].field}: {text}")
    return GangTopology(next(iter(labels), None))
