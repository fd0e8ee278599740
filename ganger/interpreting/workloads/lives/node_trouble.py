"""What a node shows of why its Pods end: a cordon, a taint that evicts, or its loss."""

from collections.abc import Iterator
from contextlib import suppress
from itertools import groupby
from operator import itemgetter
from typing import Any, Final

import msgspec

from ganger.domain.kube.taints import (
    NO_EXECUTE,
    NOT_READY_TAINTS,
    Taint,
    deliberate_eviction_keys,
    parse_taint,
    untolerated_among,
)
from ganger.domain.kube.times import SECOND
from ganger.domain.state.stored_manifests import parse_time_or
from ganger.interpreting.workloads.lives.pod_life import PodLife

_DELETED_NODE_US: Final = 3600 * SECOND
"""How long a deleted node is remembered. Kubernetes removes its Pods after about a minute."""


class NodeTrouble(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What explains the end of a node's Pods. `lost` is since when the node is deleted or not ready."""

    is_cordoned: bool = False
    taints: tuple[tuple[int, Taint], ...] = ()
    """Its NoExecute taints, each after the time since which it has had that taint."""
    lost: int | None = None
    deleted: int | None = None

    @property
    def evicting_taints(self) -> tuple[str, ...]:
        return deliberate_eviction_keys(taint for _, taint in self.taints)

    def untolerated_keys(self, pod: PodLife, at: int) -> Iterator[str]:
        """Yield the keys of the taints that a Pod on this node does not tolerate any more at a time."""
        for since, dated in groupby(self.taints, itemgetter(0)):
            elapsed = at - max(since, pod.bound or 0)
            lasting = (
                each for each, seconds in pod.tolerations if seconds is None or seconds * SECOND > elapsed
            )
            yield from (each.key for each in untolerated_among([taint for _, taint in dated], lasting))


NO_TROUBLE: Final = NodeTrouble()


class _NodeStatus(msgspec.Struct, frozen=True, gc=False):
    conditions: list[dict[str, Any]] | None = None


class _Node(msgspec.Struct, frozen=True, gc=False):
    spec: dict[str, Any] | None = None
    status: _NodeStatus | None = None


_decode_node: Final = msgspec.json.Decoder(_Node).decode


def read_node_trouble(manifest: msgspec.Raw | bytes, before: NodeTrouble, now: int) -> NodeTrouble:
    """Read a new version of a node. A taint that it had `before` keeps its time."""
    node = _decode_node(manifest)
    spec = node.spec or {}
    conditions = (node.status and node.status.conditions) or ()
    ready = next((each for each in conditions if each.get("type") == "Ready"), {})
    evicting = [each for each in map(parse_taint, spec.get("taints") or ()) if each.effect == NO_EXECUTE]
    lost = None
    if ready.get("status") == "True":  # Kubernetes removes these taints a moment after the node is back
        evicting = [each for each in evicting if each.key not in NOT_READY_TAINTS]
    else:
        with suppress(ValueError):  # a file can have any text there; the Pod's own time then counts
            lost = parse_time_or(ready.get("lastTransitionTime"), 0) or None
    known_since = {taint: since for since, taint in before.taints}
    taints = tuple((known_since.get(each, now), each) for each in evicting)
    return NodeTrouble(bool(spec.get("unschedulable")), taints, lost)


def note_deleted_node(troubles: dict[str, NodeTrouble], node: str, now: int) -> None:
    """Mark a node as lost, and forget the nodes that were deleted long ago."""
    for name, each in list(troubles.items()):
        if each.deleted is not None and now - each.deleted > _DELETED_NODE_US:
            del troubles[name]
    before = troubles.get(node, NO_TROUBLE)
    troubles[node] = msgspec.structs.replace(before, lost=before.lost or now, deleted=now)
