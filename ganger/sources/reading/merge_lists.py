"""Several lists of one cluster: as one moment, or as what happened between them."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final, NamedTuple

import msgspec
from msgspec.structs import replace

from ganger.domain.events.observed_events import FULL_SCOPE
from ganger.domain.kube.kinds import NAMESPACE, NODE, POD, PRIORITY_CLASS
from ganger.interpreting.admission.priority import SYSTEM_CLASSES
from ganger.interpreting.workloads.needed_kinds import kind_read_order
from ganger.interpreting.workloads.trimming.trimmed_objects import Source
from ganger.sources.reading.observation_source import BadSource, ObservationSource, TimedObservation
from ganger.sources.saved.mapped_text import iter_releasing_mapped_pages


def merge_object_lists(lists: Sequence[ObservationSource]) -> list[TimedObservation]:
    """Return the objects of `lists`, each once, and groups before the Pods that name them.

    Of two copies the one with the higher resourceVersion counts, else the later one. Raises BadSource if
    there are no objects, or if they are of several clusters.
    """
    moments = [moment for source in lists for moment in source.moments]
    if not moments:
        raise BadSource(lists[0].if_empty)
    check_same_cluster(moments)
    newest: dict[tuple[str, str, str | int], TimedObservation] = {}
    for number, moment in enumerate(moments):
        identity = moment.seen.api_group, moment.seen.kind, moment.key or number
        other = newest.get(identity)
        if other is None or not 0 < moment.version < other.version:
            newest[identity] = moment
    return sorted(
        newest.values(), key=lambda moment: kind_read_order(moment.seen.api_group, moment.seen.kind)
    )


# Two lists of one cluster, as what happened between them.


class ListDiff(NamedTuple):
    """Two snapshots of a cluster as one stream: the first snapshot, then the changes up to the second.

    `before` and `after` are the snapshots' times in microseconds. The changes are dated after `before`, even
    if the second snapshot is older.
    """

    source: ObservationSource
    before: int
    after: int


def diff_object_lists(first: Sequence[ObservationSource], second: Sequence[ObservationSource]) -> ListDiff:
    """Turn two saved states of a cluster into the first one and the changes that lead to the second.

    Raises BadSource if they are of different clusters.
    """
    old, new = merge_object_lists(first), merge_object_lists(second)
    check_same_cluster((*old, *new))
    before, after = (max((moment.at for moment in moments), default=0) for moments in (old, new))
    later = max(after, before + 1)
    remaining = {_object_identity(moment) for moment in iter_releasing_mapped_pages(new)}
    gone = [
        moment
        for moment in iter_releasing_mapped_pages(reversed(old))
        if _object_identity(moment) not in remaining
    ]

    def timed_changes() -> Iterator[TimedObservation]:
        for moment in old:
            yield TimedObservation(before, moment.seen, moment.place)
        for moment in gone:
            yield TimedObservation(later, replace(moment.seen, change="DELETED"), moment.place)
        for moment in new:
            yield TimedObservation(later, moment.seen, moment.place)

    lacks = tuple(dict.fromkeys(lack for source in (*first, *second) for lack in source.lacks))
    scope = FULL_SCOPE.with_limits_of(*(source.scope for source in (*first, *second)))
    return ListDiff(
        ObservationSource(
            "watch", timed_changes(), lacks, minor=max(source.minor for source in second), scope=scope
        ),
        before,
        after,
    )


def _object_identity(moment: TimedObservation) -> tuple[str, str, str | None, str]:
    metadata = parse_name_uid_and_node(moment.seen.object).metadata
    return moment.seen.api_group, moment.seen.kind, metadata.namespace, metadata.name


# Checks that lists are of one cluster.


_MADE_ONCE: Final = frozenset(
    [
        *((NAMESPACE.name, name) for name in ("default", "kube-system")),
        *((PRIORITY_CLASS.name, name) for name in SYSTEM_CLASSES),
    ]
)
"""Objects that an API server makes when it first starts. Their uids identify the cluster."""


def check_same_cluster(moments: Iterable[TimedObservation]) -> None:
    """Raise BadSource if a built-in object, such as the kube-system namespace, has two different uids."""
    first_seen: dict[tuple[str, str], tuple[str, str]] = {}
    for moment in moments:
        if moment.seen.kind not in (NAMESPACE.name, PRIORITY_CLASS.name):
            continue
        metadata = parse_name_uid_and_node(moment.seen.object).metadata
        identity = (moment.seen.kind, metadata.name)
        if identity not in _MADE_ONCE or not metadata.uid:
            continue
        uid, file = first_seen.setdefault(identity, (metadata.uid, moment.origin))
        if uid != metadata.uid:
            raise BadSource(
                f"{file} and {moment.origin} come from different clusters: give files of one cluster"
            )


def check_any_pod_on_listed_node(moments: Iterable[TimedObservation]) -> None:
    """Raise BadSource if the input has Nodes and bound Pods, but no Pod is bound to one of its Nodes."""
    nodes: dict[str, str] = {}
    used: dict[str, str] = {}
    for moment in moments:
        if moment.seen.kind == NODE.name:
            nodes[parse_name_uid_and_node(moment.seen.object).metadata.name] = moment.origin
        elif moment.seen.kind == POD.name and (node := parse_name_uid_and_node(moment.seen.object).node):
            used[node] = moment.origin
    if nodes and used and not nodes.keys() & used.keys():
        pods, others = next(iter(used.values())), next(iter(nodes.values()))
        raise BadSource(f"no Pod in {pods} runs on a Node in {others}: give files of one cluster")


# The few fields that identify an observed object, without reading all of it.


class _Metadata(msgspec.Struct, frozen=True):
    name: str
    namespace: Any = None
    uid: Any = None


class _Spec(msgspec.Struct, frozen=True, rename="camel"):
    node_name: Any = None


class ObjectIdentityFields(msgspec.Struct, frozen=True):
    """An object's names, its uid, and the node of a Pod."""

    metadata: _Metadata
    spec: _Spec | None = None

    @property
    def node(self) -> str | None:
        return None if self.spec is None else self.spec.node_name or None


_decode = msgspec.json.Decoder(ObjectIdentityFields).decode


def parse_name_uid_and_node(source: Source) -> ObjectIdentityFields:
    return msgspec.convert(source, ObjectIdentityFields) if isinstance(source, dict) else _decode(source)
