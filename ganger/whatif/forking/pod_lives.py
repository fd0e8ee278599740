"""What a record says about the end of a Pod: whether it finished, was deleted or was preempted, and when."""

import msgspec

from ganger.domain.log import events as ev
from ganger.domain.log.upcasters import CURRENT
from ganger.domain.state.objects import DISRUPTION_TARGET, TERMINAL_PHASES
from ganger.history.history import phase_in
from ganger.history.lookup.deleted import has_deletion_timestamp
from ganger.history.observed_preemptions import PREEMPTION_REASONS
from ganger.store.log import EventLog


class PodLife(msgspec.Struct, kw_only=True):
    """Times are in microseconds; None if the record ends before.

    The Pod got its node at `placed`. At `stopped` it finished, or its deletion began. From `ended` on it used
    no resources, and at `gone` its object was removed. `phase` is set if it finished before any deletion.
    """

    placed: int | None = None
    stopped: int | None = None
    ended: int | None = None
    gone: int | None = None
    phase: str | None = None
    preempted: bool = False

    @property
    def was_deleted(self) -> bool:
        """Whether something other than its scheduler stopped it before it had finished."""
        return self.stopped is not None and self.phase is None and not self.preempted

    def finish_after(self, start: int | None) -> int | None:
        """When it finishes if it gets its node at `start`; None if that is not known."""
        if self.preempted or self.phase is None:
            return None
        return _shifted(self.ended, self.placed, start)

    def end_after(self, eviction: int) -> int | None:
        """When it has shut down if it is evicted at `eviction`; None if that is not known."""
        if self.placed is None or self.phase is not None:
            return None
        return _shifted(self.ended, self.stopped, eviction)


def life_of(log: EventLog, key: str, *, after: int, until: int, placed: int | None = None) -> PodLife:
    """The life of the first Pod `key` between two positions. `placed` is given if it had its node before."""
    life = PodLife(placed=placed)
    for stored in log.history(f"Pod/{key}", after=after, until=until):
        match CURRENT.event(stored.type, stored.line).payload:
            case ev.PodPlaced() | ev.BindingCompleted():
                life.placed = stored.at
            case ev.PodEvicted():
                life.preempted = True
            case ev.PodAdded() | ev.PodUpdated() as changed:
                _note_change(life, changed, stored.at)
            case ev.VerdictObserved() as said if (
                said.condition == DISRUPTION_TARGET or said.reason in PREEMPTION_REASONS
            ):
                life.preempted = said.status == "True" and said.reason in PREEMPTION_REASONS
            case ev.PodDeleted():
                life.gone = stored.at
                _note_end(life, stored.at)
                break
            case _:
                pass
    return life


def _note_change(life: PodLife, changed: ev.PodAdded | ev.PodUpdated, at: int) -> None:
    if changed.node is not None:
        life.placed = life.placed or at
    if has_deletion_timestamp(changed):
        life.stopped = life.stopped or at
    phase = phase_in(changed)
    if phase in TERMINAL_PHASES:
        if life.stopped is None and life.placed is not None:
            life.phase = phase
        _note_end(life, at)


def _note_end(life: PodLife, at: int) -> None:
    life.stopped, life.ended = life.stopped or at, life.ended or at


def _shifted(end: int | None, begin: int | None, new_begin: int | None) -> int | None:
    return None if end is None or begin is None or new_begin is None else new_begin + end - begin
