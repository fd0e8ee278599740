"""Volcano's Queues. Source: scheduling.volcano.sh/v1beta1."""

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from ganger.domain.kube.resources import CPU, MEMORY, parse_amounts
from ganger.domain.state.state import State
from ganger.interpreting.quota.gang_queues import GangQueue, QueuedGang
from ganger.interpreting.quota.volcano import PENDING
from ganger.interpreting.workloads.gang_systems.volcano import filter_pod_requests
from ganger.interpreting.workloads.queues.gang_queues import GangQueueReader
from ganger.interpreting.workloads.read_kinds.gang_queues import VOLCANO_POD_GROUP, VOLCANO_QUEUE
from ganger.interpreting.workloads.trimming.trimmed_objects import Quantity, Trimmed

DEFAULT_QUEUE: Final = "default"

CAPACITY_ASSUMPTION: Final = (
    "ganger assumes that Volcano runs the plugin capacity, because a Queue has a parent or spec.deserved"
)


class _VolcanoGuarantee(Trimmed):
    resource: dict[str, Quantity] = msgspec.field(default_factory=dict)


class _VolcanoQueueSpec(Trimmed):
    capability: dict[str, Quantity] = msgspec.field(default_factory=dict)
    deserved: dict[str, Quantity] = msgspec.field(default_factory=dict)
    guarantee: _VolcanoGuarantee = msgspec.field(default_factory=_VolcanoGuarantee)
    parent: str = ""
    weight: int = 1


class _VolcanoQueueStatus(Trimmed):
    allocated: dict[str, Quantity] = msgspec.field(default_factory=dict)
    state: str = "Open"


class _VolcanoQueue(Trimmed):
    spec: _VolcanoQueueSpec = msgspec.field(default_factory=_VolcanoQueueSpec)
    status: _VolcanoQueueStatus = msgspec.field(default_factory=_VolcanoQueueStatus)


class VolcanoQueueReader(GangQueueReader):
    system = "Volcano"
    queue_kind = VOLCANO_QUEUE
    group_kind = VOLCANO_POD_GROUP
    own_gates = ("scheduling.volcano.sh/queue-allocation-gate",)

    def parse_queue(self, manifest: Mapping[str, Any]) -> GangQueue:
        """Parse a Queue of Volcano. A capability of 0 is no limit for cpu and memory."""
        queue = msgspec.convert(manifest, _VolcanoQueue)
        spec, capability = queue.spec, _parse_amounts(queue.spec.capability)
        return GangQueue(
            manifest["metadata"]["name"],
            spec.parent or None,
            {name: most for name, most in capability.items() if most > 0 or name not in (CPU, MEMORY)},
            _parse_amounts(spec.deserved),
            _parse_amounts(spec.guarantee.resource),
            max(spec.weight, 1),
            queue.status.state or "Open",
            _parse_amounts(queue.status.allocated),
        )

    def with_pod_group_fields(
        self, state: State, gang: QueuedGang, manifest: Mapping[str, Any]
    ) -> QueuedGang:
        return gang._replace(
            queue=gang.queue or DEFAULT_QUEUE,
            minimum=_parse_amounts(manifest.get("spec", {}).get("minResources", {})),
            phase=manifest.get("status", {}).get("phase") or PENDING,
        )


def _parse_amounts(quantities: Mapping[str, Quantity]) -> dict[str, int]:
    return parse_amounts(filter_pod_requests(quantities))


VOLCANO_QUEUES: Final = VolcanoQueueReader()
