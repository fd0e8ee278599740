"""The systems whose gangs ganger reads."""

from ganger.live.foreign.adapter import Adapter
from ganger.live.foreign.coscheduling import Coscheduling
from ganger.live.foreign.kai import Kai
from ganger.live.foreign.kueue import Kueue
from ganger.live.foreign.labelled import Labelled
from ganger.live.foreign.leaderworkerset import LeaderWorkerSet
from ganger.live.foreign.volcano import Volcano
from ganger.live.observing.kept_objects import KeptEvent
from ganger.live.observing.verdicts import Verdict, repeated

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
