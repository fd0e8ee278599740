"""The State at which a record begins, made again from the events that the record carries.

A saved State cannot be redacted, since names in it cannot be distinguished from other texts. But events can.
So the carried events are redacted, and folded with gaps between their positions. What the missing events have
left in the saved State is copied from it: positions, times, counts, the phases of Pods, and names of kinds.
No other text is copied.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import chain
from typing import Final

import msgspec

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD
from ganger.domain.objects import Group, Pod
from ganger.domain.reducer import fold
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.snapshots.codec import copy_state, encode_state
from ganger.domain.state.state import State

_COPIED_ENTITY_FIELDS: Final = (
    "admitted_us arrival attempts changed incomplete_us snapshot timestamp verdict wakes_on woken".split()
)


def can_be_rebuilt(saved: State, carried: Iterable[ev.Event]) -> bool:
    """Whether replaying a record's carried-over events, unredacted, reproduces its saved State.

    PodScheduled conditions are not compared: some were derived from objects that are gone.
    """
    try:
        state = rebuild_redacted_state(saved, carried, lambda payload: payload)
    except CorruptLog:
        return False
    for old, new in _pair_saved_with_rebuilt(saved.pods, state.pods):
        new.condition = old.condition
    return encode_state(state) == encode_state(saved)


def rebuild_redacted_state(
    saved: State, carried: Iterable[ev.Event], redacted: Callable[[ev.Payload], ev.Payload]
) -> State:
    """Rebuild a saved State by replaying its events, redacted. Raises CorruptLog if events are missing."""
    state = State()
    state.other_objects = {kind: {} for kind in saved.other_objects}
    state.read_objects = {kind: {} for kind in saved.read_objects}
    present = (event for event in carried if _is_about_existing_object(saved, event))
    last = (ev.Event(saved.position, saved.at, each) for each in payloads_missing_from_record(saved))
    for event in chain(present, last):
        state.position = event.position - 1
        fold(state, [ev.Event(event.position, event.at, redacted(event.payload))])
    if saved.observed is not None and state.observed is not None:
        newest = redacted(saved.observed)  # a pruned log carries only the first ClusterObserved
        assert isinstance(newest, ev.ClusterObserved)
        schedules, evicts_others = state.observed.schedules, state.observed.evicts_others
        state.set_observed_cluster(
            msgspec.structs.replace(newest, schedules=schedules, evicts_others=evicts_others)
        )
    _copy_positions_and_times(saved, state)
    return copy_state(state)  # which derives the indexes again


def payloads_missing_from_record(saved: State) -> Iterator[ev.Payload]:
    for kind, namespace in sorted(saved.listed):
        yield ev.KindListed(kind=kind, namespace=namespace)
    for pod in saved.pods.values():
        if pod.terminal:
            status = msgspec.Raw(canonical_json({"phase": pod.phase}))
            yield ev.PodUpdated(key=pod.key, group=pod.group, node=pod.node, status=status)


def _is_about_existing_object(saved: State, event: ev.Event) -> bool:
    record: Pod | Group | ReadObject | None
    match event.payload:
        case ev.PodAdded(key=key) | ev.PodUpdated(key=key) | ev.PodPlaced(pod=key) | ev.PodNominated(pod=key):
            record = saved.pods.get(key)
        case ev.VerdictObserved(subject=subject):
            kind, _, key = subject.partition("/")
            record = saved.pods.get(key) if kind == POD.name else saved.group_of(subject)
        case ev.ObjectObserved(kind=kind, key=key):
            record = saved.read_objects.get(kind, {}).get(key)
        case other:
            return isinstance(other, ev.Added | ev.Updated | ev.ClusterObserved)
    return record is not None and record.arrival <= event.position


def _copy_positions_and_times(saved: State, state: State) -> None:
    state.position, state.at = saved.position, saved.at
    state.queue.last_changes[:] = saved.queue.last_changes
    for old, new in _pair_saved_with_rebuilt(saved.pods, state.pods):
        new.phase, new.started_us, new.revision = old.phase, old.started_us, old.revision
        new.wait = old.wait
        if new.spec.deadline_s != old.spec.deadline_s:  # a snapshot before version 16 has none
            new.spec = msgspec.structs.replace(new.spec, deadline_s=old.spec.deadline_s, ends=old.spec.ends)
    for entity, again in _pair_saved_with_rebuilt(saved.queue.entities, state.queue.entities):
        for field in _COPIED_ENTITY_FIELDS:
            setattr(again, field, getattr(entity, field))
    since = [absence for absence, _ in _pair_saved_with_rebuilt(saved.absent, state.absent)]
    state.absent = dict(zip(sorted(state.absent), since, strict=True))


def _pair_saved_with_rebuilt[Record](
    old: Mapping[str, Record], new: Mapping[str, Record]
) -> list[tuple[Record, Record]]:
    """Pair each saved object with its redacted copy by sort order, which pseudonyms preserve."""
    if len(old) != len(new):
        raise CorruptLog("the carried events do not lead to the saved state")
    return [(old[name], new[code]) for name, code in zip(sorted(old), sorted(new), strict=True)]
