"""A tree is tried as a whole, so one of its groups or Pods has attempts that were only for other parts."""

from collections.abc import Iterator, Mapping, Sequence
from itertools import zip_longest

from ganger.audit.story.event_runs import PodChange
from ganger.domain import events as ev
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.store.chain import StoredEvent


def without_attempts_for_others(
    events: Sequence[StoredEvent], pod_changes: Mapping[int, PodChange]
) -> Iterator[StoredEvent]:
    """Leave out a success that placed none of the part's Pods, and a refusal while none of them waited."""
    pending, has_pods = set[str](), False
    for stored, following in zip_longest(events, events[1:]):
        payload = EVENT_READER.decode_event(stored.type, stored.line).payload
        if (change := pod_changes.get(stored.position)) is not None:
            (pending.add if change.is_pending else pending.discard)(change.pod)
            has_pods = True
        if not isinstance(payload, ev.GroupAttempted):
            yield stored
        elif payload.outcome == "scheduled":
            if following and decode_line(following.line).batch == decode_line(stored.line).batch:
                yield stored
        elif pending or not has_pods:
            yield stored
