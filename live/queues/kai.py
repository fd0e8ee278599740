"""KAI's Queues. Source: scheduling.run.ai/v2."""

import re
from collections.abc import Mapping, Sequence
from decimal import Decimal
from typing import Any, Final

import msgspec

from ganger.domain.kube.quantities import milli
from ganger.domain.kube.resources import CPU, MEMORY, amounts_of
from ganger.domain.quota.gang_queues import ByResource, GangQueue, GangQueues, QueuedGang
from ganger.domain.quota.kai import GPU, is_preemptible
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.live.jobs.makers import ManifestsAt
from ganger.live.kept_objects import Kept, Quantity
from ganger.live.queues.gang_queues import GangQueueReader
from ganger.live.read_kinds.gang_queues import KAI_POD_GROUP, KAI_QUEUE

GPUS: Final = ("nvidia.com/gpu", "amd.com/gpu")
UNITS: Final = {GPU: 1000, CPU: 1, MEMORY: 10**6}
"""What 1 in the spec of a Queue is in the amounts of the rules."""

NODE_POOL: Final = "kai.scheduler/node-pool"
"""A shard of KAI's scheduler sees only the objects that have its value in this label."""
NO_QUEUE: Final = "QueueDoesNotExist"

_UNLIMITED: Final = -1
_MIG: Final = re.compile(r"nvidia\.com/mig-([0-9]+)g\.[0-9]+gb")
_FRACTION: Final = re.compile(r"0?\.[0-9]{1,9}")


class _KaiBounds(Kept):
    limit: Decimal = Decimal(0)
    quota: Decimal = Decimal(0)


class _KaiQueueSpec(Kept):
    parent_queue: str = ""
    resources: dict[str, _KaiBounds] = msgspec.field(default_factory=dict)


class _KaiQueueStatus(Kept):
    allocated: dict[str, Quantity] = msgspec.field(default_factory=dict)


class _KaiQueue(Kept):
    spec: _KaiQueueSpec = msgspec.field(default_factory=_KaiQueueSpec)
    status: _KaiQueueStatus = msgspec.field(default_factory=_KaiQueueStatus)


class KaiQueueReader(GangQueueReader):
    system = "KAI"
    queue_kind = KAI_QUEUE
    group_kind = KAI_POD_GROUP

    def queue(self, manifest: Mapping[str, Any]) -> GangQueue:
        """A figure that is absent is 0."""
        queue = msgspec.convert(manifest, _KaiQueue)
        bounds = {name: queue.spec.resources.get(name, _KaiBounds()) for name in UNITS}
        allocated = {name: str(amount) for name, amount in queue.status.allocated.items()}
        return GangQueue(
            manifest["metadata"]["name"],
            queue.spec.parent_queue or None,
            _bounded("limit", {name: each.limit for name, each in bounds.items()}),
            _bounded("quota", {name: each.quota for name, each in bounds.items()}),
            reported=_counted(
                amounts_of(allocated), _gpus({name: milli(each) for name, each in allocated.items()})
            ),
            pool=_pool(manifest),
        )

    def completed(self, state: State, gang: QueuedGang, manifest: Mapping[str, Any]) -> QueuedGang:
        """The priority is that of the class of the PodGroup, whatever its Pods have."""
        spec = manifest.get("spec", {})
        named = state.priority_classes.get(spec.get("priorityClassName", ""))
        priority = gang.priority if named is None else named.value
        preemptible = is_preemptible(spec.get("preemptibility", ""), priority)
        return gang._replace(priority=priority, preemptible=preemptible, pool=_pool(manifest))

    def assumed(self, tree: GangQueues) -> str:
        return "KAI has its default configuration, with one pool of nodes"

    def requests(self, pods: Sequence[Pod], manifests_at: ManifestsAt) -> dict[str, ByResource]:
        plain = super().requests(pods, manifests_at)
        whole = {key: _gpus(each) * UNITS[GPU] for key, each in plain.items()}
        others = [pod.manifest for pod in pods if not whole[pod.key]]
        manifests = manifests_at(others) if others else {}
        return {
            pod.key: _counted(plain[pod.key], whole[pod.key] or gpu_fraction(manifests[pod.manifest]))
            for pod in pods
        }


def gpu_fraction(pod: Mapping[str, Any]) -> int:
    """The thousandths of a GPU that the manifest of a Pod asks for in its annotation; 0 if none."""
    text = (pod["metadata"].get("annotations") or {}).get("gpu-fraction", "")
    return int(Decimal(text) * UNITS[GPU]) if _FRACTION.fullmatch(text) else 0


def _gpus(amounts: ByResource) -> int:
    """A MIG device counts as its number of slices: `mig-3g.40gb` as 3."""
    slices = (int(found[1]) * amount for name, amount in amounts.items() if (found := _MIG.fullmatch(name)))
    return sum(amounts.get(name, 0) for name in GPUS) + sum(slices)


def _pool(manifest: Mapping[str, Any]) -> str:
    return str((manifest["metadata"].get("labels") or {}).get(NODE_POOL, ""))


def _counted(amounts: ByResource, gpu: int) -> dict[str, int]:
    counted = {GPU: gpu, CPU: amounts.get(CPU, 0), MEMORY: amounts.get(MEMORY, 0)}
    return {name: amount for name, amount in counted.items() if amount}


def _bounded(field: str, figures: Mapping[str, Decimal]) -> dict[str, int]:
    for name, figure in figures.items():
        if not figure.is_finite() or not (figure == _UNLIMITED or 0 <= figure < 2**63):
            raise ValueError(f"spec.resources.{name}.{field}: Invalid value: {figure}: must be -1, 0 or more")
    return {name: int(figure * UNITS[name]) for name, figure in figures.items() if figure != _UNLIMITED}


KAI_QUEUES: Final = KaiQueueReader()
