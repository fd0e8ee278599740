"""KAI's Queues. Source: scheduling.run.ai/v2."""

import re
from collections.abc import Mapping, Sequence
from decimal import Decimal
from fractions import Fraction
from typing import Any, Final

import msgspec

from ganger.domain.kube.quantities import to_milli
from ganger.domain.kube.resources import CPU, MEMORY, parse_amounts
from ganger.domain.kube.times import parse_duration_nanos, parse_rfc3339
from ganger.domain.objects import Pod
from ganger.domain.state.state import State
from ganger.interpreting.gpus.cards import CARD
from ganger.interpreting.gpus.fractions import GpuFraction, parse_gpu_fraction
from ganger.interpreting.quota.gang_queues import ByResource, GangQueue, QueuedGang
from ganger.interpreting.quota.kai import GPU, is_preemptible
from ganger.interpreting.workloads.jobs.owner_lookup import ManifestsAt
from ganger.interpreting.workloads.queues.gang_queues import GangQueueReader
from ganger.interpreting.workloads.read_kinds.gang_queues import (
    KAI_LAST_EVICTION,
    KAI_LAST_START,
    KAI_POD_GROUP,
    KAI_QUEUE,
)
from ganger.interpreting.workloads.trimming.trimmed_objects import Quantity, Trimmed

GPUS: Final = ("nvidia.com/gpu", "amd.com/gpu")
UNITS: Final = {GPU: 1000, CPU: 1, MEMORY: 10**6}
"""The amount in the rules' units that 1 stands for in the spec of a Queue."""

NODE_POOL: Final = "kai.scheduler/node-pool"
"""A shard of KAI's scheduler sees only the objects that have its value in this label."""
NO_QUEUE: Final = "QueueDoesNotExist"
NO_PAST_USE: Final = "ganger assumes that KAI does not use time-based fair share, which is off by default"

_UNLIMITED: Final = -1
_MIG: Final = re.compile(r"nvidia\.com/mig-([0-9]+)g\.[0-9]+gb")


class _KaiBounds(Trimmed):
    limit: Decimal = Decimal(0)
    over_quota_weight: Decimal = Decimal(0)
    quota: Decimal = Decimal(0)


class _KaiQueueSpec(Trimmed):
    parent_queue: str = ""
    preempt_min_runtime: str | None = None
    priority: int = 100
    reclaim_min_runtime: str | None = None
    resources: dict[str, _KaiBounds] = msgspec.field(default_factory=dict)


class _KaiQueueStatus(Trimmed):
    allocated: dict[str, Quantity] = msgspec.field(default_factory=dict)


class _KaiQueue(Trimmed):
    spec: _KaiQueueSpec = msgspec.field(default_factory=_KaiQueueSpec)
    status: _KaiQueueStatus = msgspec.field(default_factory=_KaiQueueStatus)


class KaiQueueReader(GangQueueReader):
    system = "KAI"
    queue_kind = KAI_QUEUE
    group_kind = KAI_POD_GROUP

    def parse_queue(self, manifest: Mapping[str, Any]) -> GangQueue:
        """Parse a Queue of KAI. An unset quota, limit or weight counts as 0."""
        queue = msgspec.convert(manifest, _KaiQueue)
        bounds = {name: queue.spec.resources.get(name, _KaiBounds()) for name in UNITS}
        allocated = {name: str(amount) for name, amount in queue.status.allocated.items()}
        return GangQueue(
            manifest["metadata"]["name"],
            queue.spec.parent_queue or None,
            _parse_quota_or_limit("limit", {name: each.limit for name, each in bounds.items()}),
            _parse_quota_or_limit("quota", {name: each.quota for name, each in bounds.items()}),
            reported=_nonzero_queue_amounts(
                parse_amounts(allocated),
                _gpu_quota_of_devices({name: to_milli(each) for name, each in allocated.items()}),
            ),
            pool=node_pool_of(manifest),
            weights={name: _parse_weight(name, each.over_quota_weight) for name, each in bounds.items()},
            priority=queue.spec.priority,
            created=manifest["metadata"].get("creationTimestamp") or "",
            preempt_after=_parse_min_runtime("preemptMinRuntime", queue.spec.preempt_min_runtime),
            reclaim_after=_parse_min_runtime("reclaimMinRuntime", queue.spec.reclaim_min_runtime),
        )

    def with_pod_group_fields(
        self, state: State, gang: QueuedGang, manifest: Mapping[str, Any]
    ) -> QueuedGang:
        """Add KAI's PodGroup fields to the gang. The PodGroup's PriorityClass overrides the Pods'."""
        spec = manifest.get("spec", {})
        named = state.priority_classes.get(spec.get("priorityClassName", ""))
        priority = gang.priority if named is None else named.value
        preemptible = is_preemptible(spec.get("preemptibility", ""), priority)
        metadata, delay = manifest["metadata"], parse_duration_nanos(str(spec.get("preemptionDelay"))) or 0
        notes = metadata.get("annotations") or {}
        waits_since = max(
            _parse_time_or_zero(metadata.get("creationTimestamp")),
            _parse_time_or_zero(notes.get(KAI_LAST_EVICTION)),
        )
        return gang._replace(
            priority=priority,
            preemptible=preemptible,
            pool=node_pool_of(manifest),
            started=_parse_time_or_zero(notes.get(KAI_LAST_START)),
            delayed_until=waits_since + delay // 1000 if delay > 0 else 0,
        )

    def counted_requests(
        self, state: State, pods: Sequence[Pod], manifests_at: ManifestsAt
    ) -> tuple[dict[str, ByResource], bool]:
        plain, _ = super().counted_requests(state, pods, manifests_at)
        claimed = {pod.key: _claimed_gpus(state, pod) for pod in pods if pod.spec.entries}
        gpus = {
            key: (_gpu_quota_of_devices(each) + (claimed.get(key) or 0)) * UNITS[GPU]
            for key, each in plain.items()
        }
        others = {pod.key: pod.manifest for pod in pods if not gpus[pod.key]}
        manifests = manifests_at(list(others.values())) if others else {}
        parts = {
            key: parse_gpu_fraction(manifests[at]["metadata"].get("annotations"))
            for key, at in others.items()
        }
        gpus |= {key: _gpu_quota_of_fraction(each) for key, each in parts.items()}
        by_memory = any(each.memory_mib for each in parts.values() if each)
        return {
            key: _nonzero_queue_amounts(plain[key], gpus[key]) for key in plain
        }, by_memory or None in claimed.values()


def _claimed_gpus(state: State, pod: Pod) -> int | None:
    """Count the GPUs that a Pod requests in ResourceClaims; None if a claim does not exist.

    A GPU is a device whose class has `gpu` in its name. A request for all devices counts as 1.
    """
    names = filter(None, state.claimant_of(pod).claim_names_by_entry().values())
    claims = [state.devices.claims.get(f"{pod.namespace}/{name}") for name in names]
    requests = (each[0] for claim in claims if claim is not None for each in claim.spec.requests)
    gpus = (each for each in requests if not each.is_alternative and "gpu" in each.device_class.lower())
    return None if None in claims else sum(each.count or 1 for each in gpus)


def to_queue_amounts(amounts: ByResource) -> dict[str, int]:
    return _nonzero_queue_amounts(amounts, _gpu_quota_of_devices(amounts) * UNITS[GPU])


def to_spec_units(resource: str, amount: int) -> float:
    """Convert an amount to the units of a KAI Queue's spec. CPU and memory are rounded up."""
    unit = UNITS[resource]
    return amount / unit if resource == GPU and amount % unit else -(-amount // unit)


def _gpu_quota_of_fraction(fraction: GpuFraction | None) -> int:
    """Return the quota a fractional GPU request uses, to 0.01 GPU per device (getExtendedResourceGpus)."""
    if fraction is None:
        return 0
    return (fraction.part * 100 + CARD // 2) // CARD * fraction.devices * UNITS[GPU] // 100


def _gpu_quota_of_devices(amounts: ByResource) -> int:
    """Count GPUs as KAI's Queues do: a MIG device is its number of slices, so `mig-3g.40gb` is 3.

    Source: KAI, GetGpusQuota.
    """
    slices = (int(found[1]) * amount for name, amount in amounts.items() if (found := _MIG.fullmatch(name)))
    return sum(amounts.get(name, 0) for name in GPUS) + sum(slices)


def node_pool_of(manifest: Mapping[str, Any]) -> str:
    return str((manifest["metadata"].get("labels") or {}).get(NODE_POOL, ""))


def describe_pool_label(pool: str) -> str:
    return f"the label {NODE_POOL}={pool}" if pool else f"no label {NODE_POOL}"


def _nonzero_queue_amounts(amounts: ByResource, gpu: int) -> dict[str, int]:
    counted = {GPU: gpu, CPU: amounts.get(CPU, 0), MEMORY: amounts.get(MEMORY, 0)}
    return {name: amount for name, amount in counted.items() if amount}


def _parse_quota_or_limit(field: str, figures: Mapping[str, Decimal]) -> dict[str, int]:
    for name, figure in figures.items():
        if not figure.is_finite() or not (figure == _UNLIMITED or 0 <= figure < 2**63):
            raise ValueError(f"spec.resources.{name}.{field}: Invalid value: {figure}: must be -1, 0 or more")
    return {name: int(figure * UNITS[name]) for name, figure in figures.items() if figure != _UNLIMITED}


def _parse_weight(resource: str, weight: Decimal) -> Fraction:
    if not weight.is_finite() or not (weight == 0 or 2**-63 < weight < 2**63):
        field = f"spec.resources.{resource}.overQuotaWeight"
        raise ValueError(f"{field}: Invalid value: {weight}: must be 0 or more")
    return Fraction(weight)


def _parse_min_runtime(field: str, text: str | None) -> int | None:
    if text is None:
        return None
    if (nanos := parse_duration_nanos(text)) is None:
        raise ValueError(f"spec.{field}: Invalid value: {text[:40]!r}: must be a duration, such as 10m")
    return nanos // 1000


def _parse_time_or_zero(text: object) -> int:
    """Parse an RFC 3339 time into microseconds; 0 if it is absent or invalid, since KAI then ignores it."""
    try:
        return parse_rfc3339(str(text))
    except ValueError:
        return 0


KAI_QUEUES: Final = KaiQueueReader()
