"""The systems whose gangs ganger reads."""

from ganger.domain.workloads.foreign.adapter import Adapter
from ganger.domain.workloads.foreign.coscheduling import Coscheduling
from ganger.domain.workloads.foreign.kai import Kai
from ganger.domain.workloads.foreign.kueue import Kueue
from ganger.domain.workloads.foreign.labelled import Labelled
from ganger.domain.workloads.foreign.leaderworkerset import LeaderWorkerSet
from ganger.domain.workloads.foreign.volcano import Volcano
from ganger.domain.workloads.kept.kept_objects import KeptEvent
from ganger.domain.workloads.kept.verdicts import Verdict, repeated

ADAPTERS: tuple[Adapter, ...] = (Volcano(), Coscheduling(), Kai(), Labelled(), Kueue(), LeaderWorkerSet())
"""A Pod that several of them know belongs to the gang of the first: it is the one that is scheduled."""

_BY_KIND = {kind: adapter for adapter in ADAPTERS for kind in adapter.kinds}
_BY_SYSTEM = {adapter.system: adapter for adapter in ADAPTERS}
_BY_SCHEDULER = {name: adapter for adapter in ADAPTERS for name in adapter.schedulers}


def adapter_for(api_group: str, kind: str) -> Adapter | None:
    """The adapter for objects of this kind; None if they are no gangs."""
    return _BY_KIND.get((api_group, kind))


def adapter_of(system: str) -> Adapter | None:
    """The adapter of a system; None if there is none."""
    return _BY_SYSTEM.get(system)


def adapter_with_scheduler(name: str) -> Adapter | None:
    """The adapter whose scheduler has this name; None if there is none."""
    return _BY_SCHEDULER.get(name)


def said_in(event: KeptEvent) -> Verdict | None:
    """What a Kubernetes Event adds to the conditions of the object that it is about; None if nothing."""
    adapter = adapter_with_scheduler(event.reporter)
    return repeated(event) if adapter is None else adapter.said(event)


def is_vague(message: str) -> bool:
    """Whether a scheduler says that a Pod did not start, but not why."""
    return any(adapter.vague is not None and adapter.vague.search(message) for adapter in ADAPTERS)
