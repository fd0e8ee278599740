"""What the rest of a tree means for the story of one of its groups or Pods.

A tree is tried as a whole, so a part has attempts that were only for other parts. And the cause of its wait
changes with events that are not in its own history.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import zip_longest

from ganger.audit.story.event_runs import PAUSE_US, PodChange
from ganger.domain import events as ev
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.stored_manifests import read_group
from ganger.history.excerpt import Excerpt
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


def lasting_changes_of_tree(excerpt: Excerpt, root: Ref) -> Iterator[StoredEvent]:
    """Yield the changes of a tree's groups and Pods that a pause or an attempt follows."""
    for life in replace(excerpt, ref=root, uid=None).object_lifetimes:
        for stored, following in zip_longest(life.events, life.events[1:]):
            if stored.type.endswith(("Added", "Updated", "Deleted")) and (
                following is None
                or following.type == ev.GroupAttempted.__name__
                or following.at - stored.at >= PAUSE_US
            ):
                yield stored


def root_above(excerpt: Excerpt, events: Sequence[StoredEvent]) -> Ref | None:
    """Return the highest group above the Pod or group that has these events; None if it has no parent."""
    chain, history = [excerpt.ref], iter(events)
    while (parent := _parent_of(chain[-1], history)) is not None and parent not in chain:
        chain.append(parent)
        history = excerpt.cluster.log.history(parent.subject)
    return chain[-1] if chain[1:] else None


def _parent_of(part: Ref, events: Iterator[StoredEvent]) -> Ref | None:
    for stored in (each for each in events if each.type == f"{part.kind}Added"):
        added = EVENT_READER.decode_event(stored.type, stored.line).payload
        if isinstance(added, ev.PodAdded):
            return Ref.parse(f"{POD_GROUP.name}/{added.group}") if added.group else None
        if isinstance(added, ev.PodGroupAdded | ev.CompositePodGroupAdded) and added.key == part.key:
            key = read_group(added.object, part.kind, arrival=0, created_us=0).parent_key
            return Ref.parse(f"{COMPOSITE_POD_GROUP.name}/{key}") if key else None
    return None
