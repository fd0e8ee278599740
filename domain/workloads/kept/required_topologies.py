"""Required topologies in the words of other systems. ganger honours each or refuses the gang.

One that names a node label becomes the topology constraint of the whole gang. Soft ones are not read here.
Sources: Kueue, topology_types.go and the topology ungater; KAI, the constants of the podgrouper;
Volcano, parseNetworkTopologyFromPod.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from ganger.domain.state.stored_manifests import REQUIRED_TOPOLOGY
from ganger.domain.workloads.kept.declaration import SLICE_TOPOLOGY

KAI_PLACEMENT: Final = "kai.scheduler/topology-required-placement"
_OF_KUEUE: Final = (REQUIRED_TOPOLOGY, SLICE_TOPOLOGY, f"{SLICE_TOPOLOGY}-constraints")
_OF_KAI: Final = (KAI_PLACEMENT, "kai.scheduler/segment-topology-required-placement")
_VOLCANO_MODE: Final = "volcano.sh/network-topology-mode"
_VOLCANO_TIER: Final = "volcano.sh/network-topology-highest-tier"

REQUIRING: Final = (*_OF_KUEUE, *_OF_KAI, _VOLCANO_MODE, _VOLCANO_TIER)
"""The annotations with which a Pod can require a topology."""

_ADMITTED_BY_KUEUE: Final = frozenset({"kueue.x-k8s.io/workload", "kueue.x-k8s.io/podset"})
_LABEL_KEY: Final = re.compile(r"([a-z0-9][-a-z0-9.]{0,252}/)?[A-Za-z0-9][-A-Za-z0-9_.]{0,62}")


class Required(NamedTuple):
    """`field` requires one domain of the node `label`. Without a label, it requires what ganger cannot do."""

    field: str
    label: str = ""


class Constraint(NamedTuple):
    """What follows for a gang: the node `label` of its domain, or the text of a `refusal`."""

    label: str | None = None
    refusal: str = ""


def required_of_pod(
    annotations: Mapping[str, str], labels: Mapping[str, str], selector: Mapping[str, str]
) -> Iterator[Required]:
    """What a Pod requires, except for that which Kueue has turned into its node `selector`.

    Kueue selects by all levels of its Topology, or by the hostname alone if that is the lowest.
    """
    is_admitted = not _ADMITTED_BY_KUEUE.isdisjoint({*annotations, *labels})
    is_placed = is_admitted and "kubernetes.io/hostname" in selector
    for name in _OF_KUEUE:
        value = annotations.get(name)
        if value and not is_placed and not any(key == value or f'"{key}"' in value for key in selector):
            yield _required(name, value)
    yield from required_of_job(annotations)
    mode = annotations.get(_VOLCANO_MODE)
    if (mode is not None or _VOLCANO_TIER in annotations) and (mode or "").lower() != "soft":
        yield _required(_VOLCANO_TIER if mode is None else _VOLCANO_MODE, "")


def required_of_job(annotations: Mapping[str, str]) -> Iterator[Required]:
    """KAI reads its annotations on the owner of the Pods, too."""
    return (_required(name, annotations[name]) for name in _OF_KAI if annotations.get(name))


def _required(annotation: str, value: str) -> Required:
    is_label = annotation in (REQUIRED_TOPOLOGY, KAI_PLACEMENT) and _LABEL_KEY.fullmatch(value)
    return Required(f"annotation {annotation}", value if is_label else "")


def constraint_of(required: Iterable[Required], own_label: str | None) -> Constraint:
    """For a gang with all that is `required` of it. `own_label` is the one that its group has already."""
    found = sorted(set(required))
    for each in found:
        if not each.label:
            rule = "ganger can only keep a whole gang in one domain of a node label"
            return Constraint(own_label, f"{each.field} requires a topology that cannot be honoured: {rule}")
    labels = sorted({each.label for each in found} | ({own_label} if own_label else set()))
    if len(labels) > 1:
        text = f"the gang requires the topologies {labels[0]} and {labels[1]}, but ganger can honour only one"
        return Constraint(own_label, f"{found[0].field}: {text}")
    return Constraint(next(iter(labels), None))
