"""What share of a card a device of a DRA driver is. Source: the attributes of NVIDIA's driver."""

from collections import Counter
from collections.abc import Hashable, Iterable, Mapping
from fractions import Fraction
from typing import Final, NamedTuple

from ganger.domain.devices.allocations import AllocatedDevice
from ganger.domain.devices.device import Device
from ganger.domain.devices.pools import DevicePool
from ganger.domain.gpus.cards import CARD, Gpus, mig_share
from ganger.domain.kube.quantities import parse_quantity

_MODELS: Final = ("productName", "model")
_ADDRESSES: Final = ("resource.kubernetes.io/pciBusID", "pciBusID")


class GpuDevice(NamedTuple):
    """`parts` are its shares of each card that it is on. If they are not `known`, it counts as one card."""

    device: Device
    parts: Mapping[Hashable, Gpus]
    model: str
    known: bool

    @property
    def gpus(self) -> Gpus:
        return sum(self.parts.values())

    def allocated(self, result: AllocatedDevice) -> Gpus:
        """What a claim has of it. Claims that share a device each consume a part of its capacity."""
        capacity = self.device.manifest.get("capacity") or {}
        used = (
            parse_quantity(amount) / whole
            for name, amount in result.consumed_capacity
            if (whole := parse_quantity((capacity.get(name) or {}).get("value") or 0))
        )
        return int(self.gpus * min([Fraction(1), *(part for part in used if part)]))


def gpu_device(pool: DevicePool, device: Device) -> GpuDevice:
    """A counter set of `pool` is one card. Devices without counters are on one card if they share an address.

    Of the counters that a partition consumes, the least used one counts: others, such as that of one memory
    slice, are taken whole by a small partition.
    """
    model, profile = _attribute(device, _MODELS), _attribute(device, ("profile",))
    used: dict[Hashable, Gpus] = {}
    for counter, amount in device.counters:
        if amount and (whole := pool.counters.get(counter)):
            card = pool.id, counter[0]
            used[card] = min(used.get(card, CARD), int(CARD * amount / whole))
    parts = used or {_attribute(device, _ADDRESSES) or device.id: CARD}
    if (share := mig_share(profile, model)) is not None:
        return GpuDevice(device, {next(iter(parts)): share.of(1)}, model, share.known)
    return GpuDevice(device, parts, model, bool(used) or _attribute(device, ("type",)) != "mig")


def gpus_of(devices: Iterable[GpuDevice]) -> Gpus:
    """Of devices on one node. A card counts once, in however many ways it is offered."""
    by_card: Counter[Hashable] = Counter()
    for each in devices:
        by_card.update(each.parts)
    return sum(min(gpus, CARD) for gpus in by_card.values())


def _attribute(device: Device, names: Iterable[str]) -> str:
    return next((found[1] for found in map(device.attribute, names) if found is not None), "")
