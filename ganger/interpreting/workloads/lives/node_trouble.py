"""What a node shows of why its Pods end: a cordon, a taint that evicts, or its loss."""

from contextlib import suppress
from typing import Any, Final

import msgspec

from ganger.domain.kube.taints import deliberate_eviction_keys, parse_taint
from ganger.domain.kube.times import SECOND
from ganger.domain.state.stored_manifests import parse_time_or

_DELETED_NODE_US: Final = 3600 * SECOND
"""How long a deleted node is remembered. Kubernetes removes its Pods after about a minute."""


class NodeTrouble(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What explains the end of a node's Pods. `lost` is since when the node is deleted or not ready."""

    is_cordoned: bool = False
    evicting_taints: tuple[str, ...] = ()
    lost: int | None = None
    deleted: int | None = None


NO_TROUBLE: Final = NodeTrouble()


class _NodeStatus(msgspec.Struct, frozen=True, gc=False):
    conditions: list[dict[str, Any]] | None = None


class _Node(msgspec.Struct, frozen=True, gc=False):
    spec: dict[str, Any] | None = None
    status: _NodeStatus | None = None


_decode_node: Final = msgspec.json.Decoder(_Node).decode


def read_node_trouble(manifest: msgspec.Raw | bytes) -> NodeTrouble:
    node = _decode_node(manifest)
    spec = node.spec or {}
    lost = None
    for each in (node.status and node.status.conditions) or ():
        if each.get("type") == "Ready" and each.get("status") != "True":
            with suppress(ValueError):  # a file can have any text there; the Pod's own time then counts
                lost = parse_time_or(each.get("lastTransitionTime"), 0) or None
    taints = deliberate_eviction_keys(map(parse_taint, spec.get("taints") or ()))
    return NodeTrouble(bool(spec.get("unschedulable")), taints, lost)


def note_deleted_node(troubles: dict[str, NodeTrouble], node: str, now: int) -> None:
    """Mark a node as lost, and forget the nodes that were deleted long ago."""
    for name, each in list(troubles.items()):
        if each.deleted is not None and now - each.deleted > _DELETED_NODE_US:
            del troubles[name]
    before = troubles.get(node, NO_TROUBLE)
    troubles[node] = msgspec.structs.replace(before, lost=before.lost or now, deleted=now)
