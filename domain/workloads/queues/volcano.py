"""Volcano's Queues. Source: scheduling.volcano.sh/v1beta1."""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from ganger.domain.kube.resources import CPU, MEMORY, amounts_of
from ganger.domain.quota.gang_queues import GangQueue, GangQueues, QueuedGang
from ganger.domain.quota.volcano import PENDING, uses_capacity
from ganger.domain.state.state import State
from ganger.domain.workloads.foreign.volcano import requests_among
from ganger.domain.workloads.kept.kept_objects import Kept, Quantity
from ganger.domain.workloads.queues.gang_queues import GangQueueReader
from ganger.domain.workloads.read_kinds.gang_queues import VOLCANO_POD_GROUP, VOLCANO_QUEUE

DEFAULT_QUEUE: Final = "default"


class _VolcanoGuarantee(Kept):
    resource: dict[str, Quantity] = msgspec.field(default_factory=dict)


class _VolcanoQueueSpec(Kept):
    capability: dict[str, Quantity] = msgspec.field(default_factory=dict)
    deserved: dict[str, Quantity] = msgspec.field(default_factory=dict)
    guarantee: _VolcanoGuarantee = msgspec.field(default_factory=_VolcanoGuarantee)
    parent: str = ""
    weight: int = 1


class _VolcanoQueueStatus(Kept):
    allocated: dict[str, Quantity] = msgspec.field(default_factory=dict)
    state: str = "Open"


class _VolcanoQueue(Kept):
    spec: _VolcanoQueueSpec = msgspec.field(default_factory=_VolcanoQueueSpec)
    status: _VolcanoQueueStatus = msgspec.field(default_factory=_VolcanoQueueStatus)


class VolcanoQueueReader(GangQueueReader):
    system = "Volcano"
    queue_kind = VOLCANO_QUEUE
    group_kind = VOLCANO_POD_GROUP
    own_gates = ("scheduling.volcano.sh/queue-allocation-gate",)

    def queue(self, manifest: Mapping[str, Any]) -> GangQueue:
        """A capability of 0 is no limit for cpu and memory."""
        queue = msgspec.convert(manifest, _VolcanoQueue)
        spec, capability = queue.spec, _amounts(queue.spec.capability)
        return GangQueue(
            manifest["metadata"]["name"],
            spec.parent or None,
            {name: most for name, most in capability.items() if most > 0 or name not in (CPU, MEMORY)},
            _amounts(spec.deserved),
            _amounts(spec.guarantee.resource),
            max(spec.weight, 1),
            queue.status.state or "Open",
            _amounts(queue.status.allocated),
        )

    def completed(self, state: State, gang: QueuedGang, manifest: Mapping[str, Any]) -> QueuedGang:
        return gang._replace(
            queue=gang.queue or DEFAULT_QUEUE,
            minimum=_amounts(manifest.get("spec", {}).get("minResources", {})),
            phase=manifest.get("status", {}).get("phase") or PENDING,
        )

    def assumed(self, tree: GangQueues) -> str:
        if uses_capacity(tree):
            return "Volcano runs the plugin capacity, since a Queue has a parent or spec.deserved"
        return "Volcano has its default configuration: the plugin proportion, and no reclaim"


def _amounts(quantities: Mapping[str, Quantity]) -> dict[str, int]:
    return amounts_of(requests_among(quantities))


VOLCANO_QUEUES: Final = VolcanoQueueReader()
