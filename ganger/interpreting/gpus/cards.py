"""Determines the model of a node's GPUs, and what share of a physical card each of its resources is.

Sources: the labels of NVIDIA's GPU Feature Discovery and of GKE, and the device plugins of AMD and Intel.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

import msgspec

from ganger.domain.kube.gpu_names import is_accelerator, is_gpu
from ganger.domain.kube.node_selectors import SelectorTerm, selects_node
from ganger.domain.kube.resources import Amount
from ganger.domain.kube.taints import (
    PREFER_NO_SCHEDULE,
    Taint,
    Toleration,
    parse_int64,
    untolerated_among,
)

Gpus = int
"""A number of GPUs, in units of 1/CARD. Sums of shares are exact, and equal on every machine."""

CARD: Final[Gpus] = 18_018_000
"""One whole GPU. It is a multiple of 1,000 and of all numbers up to 16."""

OWN_MODEL_LABEL: Final = "ganger.dev/gpu-model"
_PRODUCT: Final = "nvidia.com/gpu.product"
MODEL_LABELS: Final = (
    OWN_MODEL_LABEL,
    _PRODUCT,
    "amd.com/gpu.product-name",
    "cloud.google.com/gke-accelerator",
    "cloud.google.com/gke-tpu-accelerator",
    "k8s.amazonaws.com/accelerator",
    "karpenter.k8s.aws/instance-gpu-name",
)
"""The first of these that a node has names its model."""

NVIDIA_GPU: Final = "nvidia.com/gpu"
_GKE_PROFILE: Final = "cloud.google.com/gke-gpu-partition-size"
_GKE_REPLICAS: Final = "cloud.google.com/gke-max-shared-clients-per-gpu"
_MEMORY: Final = "nvidia.com/gpu.memory"
_AMD_PARTITION: Final = "amd.com/gpu.compute-memory-partition"
_INTEL: Final = ("gpu.intel.com/i915", "gpu.intel.com/xe")
_INTEL_COUNT: Final = "gpu.intel.com/device.count"
INTEL_COUNT_BY_ID: Final = re.compile(r"gpu\.intel\.com/device-id\.[0-9a-f]{4}-[0-9a-f]{4}\.count")
"""The labels that count Intel's GPUs by PCI ID. Only those for data centers also have `device.count`."""
SHARING_LABELS: Final = (
    *(f"{NVIDIA_GPU}.count", f"{NVIDIA_GPU}.replicas", _MEMORY),
    *(_GKE_PROFILE, _GKE_REPLICAS, _AMD_PARTITION, _INTEL_COUNT),
)
"""The usual labels that state how the cards of a node are divided."""

_SHARING: Final = re.compile(r"(-MIG-.*|-SHARED)$")
_PROFILE: Final = re.compile(r"(?<![0-9a-z])(?:([1-7])c\.)?(([1-7])g\.[0-9]+gb)")
_FOUR_SLICE_PROFILES: Final = frozenset({"1g.6gb", "2g.12gb", "4g.24gb", "2g.48gb", "4g.96gb"})
"""The MIG profiles of the A30 and the RTX PRO 6000. The other cards have seven compute slices."""
_WITH_1G_24GB: Final = re.compile("rtx|h[12]00", re.IGNORECASE)
_PARTITION: Final = re.compile(r"([cdqst])px_nps")
_PARTITIONS: Final = {"s": 1, "d": 2, "t": 3, "q": 4, "c": 8}
_NEURON_CORE: Final = "aws.amazon.com/neuroncore"
_NEURON_DEVICES: Final = ("aws.amazon.com/neuron", "aws.amazon.com/neurondevice")
_VIRTUAL: Final = re.compile(r"(?<![a-z])([sv](gpu|npu)|shared|koordinator)(?![a-z])")


class Share(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """The conversion from a resource to physical GPUs: `units` of the resource equal `cards` GPUs.

    `known` is False if the ratio is a guess.
    """

    cards: int = 1
    units: int = 1
    known: bool = True

    def to_gpus(self, amount: int) -> Gpus:
        """Convert a resource amount to GPUs, rounded down so that Pods never exceed their node's total."""
        return amount * self.cards * CARD // self.units


class Cards(msgspec.Struct, frozen=True, gc=False, array_like=True, cache_hash=True):
    """A node's GPUs: their total, their model (empty if unknown) and memory per card (0 if unknown).

    `offers` has the allocatable amount of each GPU resource, and `shares` the fraction of a card per unit.
    Both are sorted by resource.
    """

    total: Gpus = 0
    model: str = ""
    offers: tuple[tuple[str, int], ...] = ()
    shares: tuple[tuple[str, Share], ...] = ()
    memory_mib: int = 0

    def share_of_resource(self, resource: str, named: tuple[str, ...] = ()) -> Share:
        """Return the fraction of a card per unit of a resource; from its name if the node lacks it."""
        return dict(self.shares).get(resource) or _card_share_of_resource(resource, {}, {}, named)

    def gpus_by_resource(self) -> dict[str, Gpus]:
        """Return the GPUs per resource if the node splits them among several, as with MIG; else {}."""
        shares = dict(self.shares)
        gpus = {name: shares[name].to_gpus(amount) for name, amount in self.offers if name in shares}
        gpus = {name: each for name, each in gpus.items() if each}
        return gpus if len(gpus) > 1 and sum(gpus.values()) == self.total else {}


ANY_NODE: Final = Cards()
"""The placeholder for the GPUs of a node of which nothing is known."""


def ceil_to_cards(gpus: Gpus) -> int:
    """Round up to whole cards, for fields that are integers."""
    return -(-gpus // CARD)


def to_card_count(gpus: Gpus) -> float:
    """Convert to a number of cards, with six decimals at most. A whole number is an int."""
    return gpus // CARD if not gpus % CARD else (gpus * 10**6 + CARD // 2) // CARD / 10**6


def filter_gpu_resources(
    amounts: Iterable[tuple[str, Amount]], named: tuple[str, ...] = ()
) -> tuple[tuple[str, int], ...]:
    """Return the positive `amounts` that are GPUs or parts of GPUs, sorted by name."""
    found = ((name, int(amount)) for name, amount in amounts if is_accelerator(name) or name in named)
    return tuple(sorted(each for each in found if each[1] > 0))


def node_cards(
    labels: Mapping[str, str], allocatable: Mapping[str, Amount], named: tuple[str, ...] = ()
) -> Cards:
    """Return a node's device-plugin GPUs. `named` lists extra GPU resources, from `gpuResources`."""
    offers = dict(filter_gpu_resources(allocatable.items(), named))
    shares = {name: _card_share_of_resource(name, labels, offers, named) for name in offers}
    gpus = {name: shares[name].to_gpus(amount) for name, amount in offers.items()}
    neurons = max(gpus.pop(name, 0) for name in (_NEURON_CORE, *_NEURON_DEVICES))  # one chip, by three names
    memory = _int_label(labels, _MEMORY)
    return Cards(
        sum(gpus.values()) + neurons,
        gpu_model_of(labels),
        tuple(offers.items()),
        tuple(shares.items()),
        memory,
    )


def gpu_model_of(labels: Mapping[str, str]) -> str:
    """Return the GPU model in a node's labels, without a MIG or sharing suffix; empty if there is none."""
    of_slices = sorted(
        key for key in labels if key.startswith("nvidia.com/mig-") and key.endswith(".product")
    )
    return _SHARING.sub("", next(filter(None, map(labels.get, (*MODEL_LABELS, *of_slices))), ""))


def card_share_of_mig_profile(text: str, model: str = "") -> Share | None:
    """Return the fraction of a GPU for a MIG profile such as `3g.40gb`; None if the text has no profile."""
    if (found := _PROFILE.search(text)) is None:
        return None
    slices, profile = int(found[1] or found[3]), found[2]
    if profile == "1g.24gb":  # both the RTX PRO 6000 and the H100 with 94 or 96 GB have it
        return Share(slices, 4 if "rtx" in model.lower() else 7, known=bool(_WITH_1G_24GB.search(model)))
    return Share(slices, 4 if profile in _FOUR_SLICE_PROFILES else 7)


def _card_share_of_resource(
    resource: str, labels: Mapping[str, str], offers: Mapping[str, int], named: tuple[str, ...]
) -> Share:
    if resource == _NEURON_CORE:
        devices = max(offers.get(name, 0) for name in _NEURON_DEVICES)
        return Share(devices, offers[resource]) if devices else Share(1, 2, known=False)
    if not is_gpu(resource, named):  # memory or cores, which a Pod requests beside a device
        return Share(0, known=False)
    plain = resource.removesuffix(".shared")
    offered = sum(offers.get(name, 0) for name in (_INTEL if resource in _INTEL else (resource,)))
    device, replicas = _card_share_of_device(plain, labels), _time_slicing_replicas(plain, labels, offered)
    is_known = device.known and (replicas > 1 or resource in named or not _VIRTUAL.search(resource))
    return Share(device.cards, device.units * replicas, is_known)


def _card_share_of_device(resource: str, labels: Mapping[str, str]) -> Share:
    """Return the fraction of a GPU that one device is. Even `nvidia.com/gpu` may be only a partition."""
    model, name = gpu_model_of(labels), resource
    if resource == NVIDIA_GPU:
        name = labels.get(_GKE_PROFILE) or labels.get(_PRODUCT, "")
    elif resource == "amd.com/gpu":
        name = labels.get(_AMD_PARTITION, "")
    if partition := _PARTITION.search(name):  # CPX makes one partition of each die, and the MI300X has 8
        return Share(1, _PARTITIONS[partition[1]], known=partition[1] != "c" or "MI300X" in model)
    return card_share_of_mig_profile(name, model) or Share(known="mig-" not in resource)


def _time_slicing_replicas(resource: str, labels: Mapping[str, str], offered: int) -> int:
    """Return how many Pods can share one device: from the replicas label, else units per device."""
    labelled = max(_int_label(labels, f"{resource}.replicas"), _int_label(labels, _GKE_REPLICAS))
    devices = _int_label(labels, f"{resource}.count")
    if resource in _INTEL:  # the labels count the cards of both drivers
        by_id = sum(_int_label(labels, key) for key in labels if INTEL_COUNT_BY_ID.fullmatch(key))
        devices = max(by_id, _int_label(labels, _INTEL_COUNT))
    return max(labelled if labelled > 1 or not devices else -(-offered // devices), 1)


def _int_label(labels: Mapping[str, str], key: str) -> int:
    return max(parse_int64(labels.get(key, "")) or 0, 0)


class GpuNeed(msgspec.Struct, frozen=True, gc=False, array_like=True, cache_hash=True):
    """What a Pod requires of a GPU node: GPU resources, node selector, node affinity and tolerations.

    `tolerations` is None until the Pod is admitted, since Kueue and the API server can still add some.
    """

    amounts: tuple[tuple[str, int], ...] = ()
    node_selector: tuple[tuple[str, str], ...] = ()
    required: tuple[SelectorTerm, ...] | None = None
    tolerations: tuple[Toleration, ...] | None = None

    def is_met_by(
        self, node: str, labels: Mapping[str, str], taints: Iterable[Taint], offers: Mapping[str, int]
    ) -> bool:
        """Whether the Pod could use the GPUs of the node if they were free."""
        if any(offers.get(name, 0) < amount for name, amount in self.amounts):
            return False
        if any(labels.get(key) != value for key, value in self.node_selector):
            return False
        if self.required is not None and not selects_node(self.required, node, labels):
            return False
        tolerations = self.tolerations
        return tolerations is None or all(
            each.effect == PREFER_NO_SCHEDULE for each in untolerated_among(tuple(taints), tolerations)
        )

    def label_keys(self) -> Iterator[str]:
        """Yield the node label keys in the Pod's node selector and required node affinity."""
        yield from (key for key, _ in self.node_selector)
        yield from (each.key for term in self.required or () for each in term.labels)

    @property
    def selects_by_node_name(self) -> bool:
        return any(term.fields for term in self.required or ())
