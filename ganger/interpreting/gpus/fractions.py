"""The parts of a GPU that KAI and HAMi give to Pods.

KAI's Pods ask in annotations, and another Pod requests the card. HAMi's Pods request memory beside a device.

Sources: KAI-Scheduler, pkg/common/constants and pkg/binder/binding/resourcereservation; HAMi,
pkg/device/nvidia.
"""

import re
from collections.abc import Iterable, Mapping
from fractions import Fraction
from typing import Final

import msgspec

from ganger.domain.kube.gpu_names import HAMI_RESOURCES
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.taints import parse_int64
from ganger.domain.objects import Pod, SchedulingSpec
from ganger.interpreting.gpus.cards import CARD, NVIDIA_GPU, Cards, Share

FRACTION, MEMORY, DEVICES = ANNOTATIONS = ("gpu-fraction", "gpu-memory", "gpu-fraction-num-devices")
GROUP_LABEL: Final = "runai-gpu-group"
"""The label whose value is equal for the Pods that share a card."""
RESERVES_CARD: Final = "(reserves a card)"
"""Marks a Pod that `is_kai_reservation_pod` in a redacted log.

No API server accepts a label with such a key.
"""

_NUMBER: Final = re.compile(r"[01]?\.[0-9]{1,20}|1")


class GpuFraction(msgspec.Struct, frozen=True, gc=False, array_like=True):
    """A Pod's request to KAI for a part of a GPU, as a fraction or as an amount of memory.

    `part` is in units of 1/CARD. `devices` is the number of GPUs of which it wants such a part.
    """

    part: int = 0
    memory_mib: int = 0
    devices: int = 1

    def share_of(self, cards: Cards) -> Share:
        """Return the requested fraction of one GPU; a whole GPU if it depends on an unknown memory size."""
        if self.part:
            return Share(self.part, CARD)
        if not cards.memory_mib:
            return Share(known=False)
        return Share(min(self.memory_mib, cards.memory_mib), cards.memory_mib)


def parse_gpu_fraction(annotations: Mapping[str, object] | None) -> GpuFraction | None:
    """Parse KAI's annotations of a Pod; None if they ask for no part of a GPU."""
    if not annotations:
        return None
    text, memory, devices = (str(annotations.get(key, "")) for key in ANNOTATIONS)
    part = min(int(Fraction(text) * CARD), CARD) if _NUMBER.fullmatch(text) else 0
    found = GpuFraction(part, max(parse_int64(memory) or 0, 0), max(parse_int64(devices) or 1, 1))
    return found if found.part or found.memory_mib else None


def hami_share_of_card(requests: Mapping[str, int], cards: Cards) -> Share | None:
    """Return the part of a card that HAMi gives for each `nvidia.com/gpu`; None if the node does not tell.

    It is the part of the memory, which is all of it by default. A Pod with all cores has the card alone.
    HAMi reads each container, but `requests` are sums, so the part of several devices is a guess.
    """
    cores, mib, percent = (requests.get(name, 0) for name in HAMI_RESOURCES)
    if NVIDIA_GPU not in requests or cards.share_of_resource(NVIDIA_GPU).units == 1:
        return None
    if cores >= 100 or not (mib or percent):
        share = Share()
    else:
        share = GpuFraction(memory_mib=mib).share_of(cards) if mib else Share(min(percent, 100), 100)
    is_exact = requests[NVIDIA_GPU] == 1 or not (mib or percent)
    return Share(share.cards, share.units, is_exact) if share.known else None


def scheduler_allows_fractions(spec: SchedulingSpec) -> bool:
    """Return True unless the Pod uses the default scheduler, which ignores KAI's GPU annotations."""
    return spec.scheduler != DEFAULT_SCHEDULER


def is_kai_reservation_pod(pod: Pod) -> bool:
    """Return True for a placeholder Pod with which KAI reserves a GPU for fractional Pods.

    It is recognized by its namespace too, which a tenant cannot choose.
    """
    return has_kai_reservation_marks(pod.key, pod.labels)


def has_kai_reservation_marks(key: str, labels: Iterable[tuple[str, object]]) -> bool:
    """Return True if this `namespace/name` and these labels are those of KAI's GPU reservation Pod."""
    marks = (GROUP_LABEL, "app") if "reservation/gpu-reservation-" in key else (RESERVES_CARD,)
    return any(name in marks for name, _ in labels)
