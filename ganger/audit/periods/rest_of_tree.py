"""The rest of a gang or a tree can change why one of its groups or Pods waits."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import zip_longest

from ganger.audit.periods.sweep import BURST_US
from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import COMPOSITE_POD_GROUP, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.stored_manifests import read_group
from ganger.history.excerpt import Excerpt
from ganger.store.chain import StoredEvent


def lasting_changes_of_tree(excerpt: Excerpt, root: Ref) -> Iterator[StoredEvent]:
    """Yield the changes of a tree's groups and Pods that a pause or an attempt follows."""
    for life in replace(excerpt, ref=root, uid=None).object_lifetimes:
        for stored, following in zip_longest(life.events, life.events[1:]):
            if stored.type.endswith(("Added", "Updated", "Deleted")) and (
                following is None
                or following.type == ev.GroupAttempted.__name__
                or following.at - stored.at >= BURST_US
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
