"""The systems whose gangs ganger reads."""

from ganger.interpreting.workloads.gang_systems.adapter import GangSystemAdapter
from ganger.interpreting.workloads.gang_systems.coscheduling import Coscheduling
from ganger.interpreting.workloads.gang_systems.kai import Kai
from ganger.interpreting.workloads.gang_systems.kueue import Kueue
from ganger.interpreting.workloads.gang_systems.labelled import PodLabelGangAdapter
from ganger.interpreting.workloads.gang_systems.leaderworkerset import LeaderWorkerSet
from ganger.interpreting.workloads.gang_systems.volcano import Volcano
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedEvent
from ganger.interpreting.workloads.trimming.verdicts import ReportedVerdict, kube_scheduler_event_verdict

ADAPTERS: tuple[GangSystemAdapter, ...] = (
    Volcano(),
    Coscheduling(),
    Kai(),
    PodLabelGangAdapter(),
    Kueue(),
    LeaderWorkerSet(),
)
"""A Pod that several of them know belongs to the gang of the first: it is the one that is scheduled."""

_BY_KIND = {kind: adapter for adapter in ADAPTERS for kind in adapter.kinds}
_BY_SYSTEM = {adapter.system: adapter for adapter in ADAPTERS}
_BY_SCHEDULER = {name: adapter for adapter in ADAPTERS for name in adapter.schedulers}


def adapter_for_kind(api_group: str, kind: str) -> GangSystemAdapter | None:
    return _BY_KIND.get((api_group, kind))


def adapter_for_system(system: str) -> GangSystemAdapter | None:
    return _BY_SYSTEM.get(system)


def adapter_for_scheduler(name: str) -> GangSystemAdapter | None:
    return _BY_SCHEDULER.get(name)


def verdict_from_event(event: TrimmedEvent) -> ReportedVerdict | None:
    """Return the scheduler's verdict in a Kubernetes Event; None if it adds nothing to the conditions."""
    adapter = adapter_for_scheduler(event.reporter)
    return kube_scheduler_event_verdict(event) if adapter is None else adapter.verdict_from_event(event)


def is_vague_message(message: str) -> bool:
    """Whether a scheduler's `message` reports that a Pod did not start, but not why."""
    return any(adapter.vague is not None and adapter.vague.search(message) for adapter in ADAPTERS)
