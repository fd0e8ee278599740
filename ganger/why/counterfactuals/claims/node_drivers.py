"""What the drivers on a new node would publish: ResourceSlices and a CSINode like those of its model."""

from collections.abc import Hashable, Iterator
from functools import partial
from hashlib import sha256

from ganger.domain.findings.edits import ChangeObject, Manifest
from ganger.domain.state.state import State
from ganger.why.counterfactuals.search_context import SearchContext


class NodeDrivers:
    """The drivers of the node `model`, as far as the waiting Pods need them.

    A pool which other nodes use too does not grow with a new node, so it is left out.
    """

    def __init__(self, context: SearchContext, model: str) -> None:
        state, claims = context.state, context.claims
        pools = state.devices.pools.near(model) if claims.any_devices else []
        self._model = model
        self._slices = [one for pool in pools if pool.is_only_for(model) for one in pool.slices]
        self._csi_node = state.volumes.csi_nodes.get(model) if claims.any_volumes else None
        self.device_count = sum(len(one.devices) for one in self._slices)

    @property
    def kind(self) -> Hashable:
        """Equal for nodes with as many devices and the same limits of volumes."""
        return self.device_count, self._csi_node and tuple(sorted(self._csi_node.limits.items()))

    def copied_to(self, node: str) -> Iterator[ChangeObject]:
        for one in self._slices:
            yield ChangeObject("ResourceSlice", one.name, partial(_move_slice, node))
        if self._csi_node is not None:
            yield ChangeObject("CSINode", self._model, partial(_move_csi_node, node))


def all_drivers_copied(state: State, model: str, node: str) -> Iterator[ChangeObject]:
    """All that the drivers of `model` would publish on `node`, whichever Pods wait."""
    for pool in state.devices.pools.near(model):
        for one in pool.slices if pool.is_only_for(model) else ():
            yield ChangeObject("ResourceSlice", one.name, partial(_move_slice, node))
    if model in state.volumes.csi_nodes:
        yield ChangeObject("CSINode", model, partial(_move_csi_node, node))


def _move_slice(node: str, manifest: Manifest) -> None:
    manifest["metadata"] = {"name": f"{node}-{manifest['metadata']['name']}"}
    spec = manifest["spec"]
    spec["pool"]["name"] = f"{node}/{spec['pool']['name']}"
    devices = spec.get("devices") or []
    for part in (spec, *devices):
        if part.get("nodeName"):
            part["nodeName"] = node
    for device in devices:
        _renew_uuids(node, device)


def _renew_uuids(node: str, device: Manifest) -> None:
    """A selector for one particular device must not match its copy. Equal values stay equal."""
    for name, value in (device.get("attributes") or {}).items():
        if name.lower().endswith("uuid") and value.get("string"):
            value["string"] = sha256(f"{node}/{value['string']}".encode()).hexdigest()


def _move_csi_node(node: str, manifest: Manifest) -> None:
    manifest["metadata"] = {"name": node}
    for driver in (manifest.get("spec") or {}).get("drivers") or ():
        driver["nodeID"] = node
