"""The allocation that the picks of a search come to."""

import hashlib
from collections.abc import Iterable, Sequence

from ganger.domain.devices.allocations import AllocatedDevice, Allocation
from ganger.domain.devices.device import Device
from ganger.domain.devices.picks import DevicePick
from ganger.domain.kube.node_selectors import NODE_NAME_FIELD, Term, equality
from ganger.domain.kube.uids import uid_text


def allocation_for(claim: str, picks: Iterable[DevicePick], node: str) -> Allocation:
    """The allocation of the claim with the key `claim`, from a solution for `node`."""
    own = [pick for pick in picks if pick.claim.key == claim]
    return Allocation(
        devices=tuple(map(_allocated, own)), node_selector=_node_selector([pick.device for pick in own], node)
    )


def _allocated(pick: DevicePick) -> AllocatedDevice:
    device = pick.device
    share = pick.share if device.shared else {}
    return AllocatedDevice(
        request=pick.request.name,
        driver=device.id.driver,
        pool=device.id.pool,
        device=device.id.name,
        admin_access=pick.request.admin_access,
        share_id=_share_id(pick) if device.shared else None,
        consumed_capacity=tuple((name, amount) for name, amount in share.items() if amount is not None),
        binding_conditions=tuple(device.manifest.get("bindingConditions") or ()),
        binding_failure_conditions=tuple(device.manifest.get("bindingFailureConditions") or ()),
    )


def _share_id(pick: DevicePick) -> str:
    """Kubernetes takes a random UUID. This one is the same in every replay."""
    share = f"{pick.claim.key} {pick.request.name} {pick.device.id}"
    return uid_text(hashlib.sha256(share.encode()).digest()[:16])


def _node_selector(devices: Sequence[Device], node: str) -> tuple[Term, ...] | None:
    """The nodes which can use all of `devices`. The API allows one term in the selector of each."""
    if any(device.reach.node_name or device.manifest.get("bindsToNode") for device in devices):
        return (Term(labels=(), fields=(equality(NODE_NAME_FIELD, node),)),)
    terms = [term for device in devices for term in device.reach.selector or ()]
    labels = tuple(dict.fromkeys(one for term in terms for one in term.labels))
    fields = tuple(dict.fromkeys(one for term in terms for one in term.fields))
    return (Term(labels, fields),) if terms else None
