"""Checks that lists are of one cluster."""

from collections.abc import Iterable
from typing import Any, Final

import msgspec

from ganger.domain.admission.priority import SYSTEM_CLASSES
from ganger.domain.kube.kinds import NAMESPACE, NODE, POD, PRIORITY_CLASS
from ganger.domain.workloads.trimming.trimmed_objects import Source
from ganger.sources.reading.files import BadSource, TimedObservation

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
        uid, file = first_seen.setdefault(identity, (metadata.uid, _source_file_name(moment)))
        if uid != metadata.uid:
            raise BadSource(
                f"{file} and {_source_file_name(moment)} are of different clusters: give files of one"
            )


def check_any_pod_on_listed_node(moments: Iterable[TimedObservation]) -> None:
    """Raise BadSource if the input has Nodes and bound Pods, but no Pod is bound to one of its Nodes."""
    nodes: dict[str, str] = {}
    used: dict[str, str] = {}
    for moment in moments:
        if moment.seen.kind == NODE.name:
            nodes[parse_name_uid_and_node(moment.seen.object).metadata.name] = _source_file_name(moment)
        elif moment.seen.kind == POD.name and (node := parse_name_uid_and_node(moment.seen.object).node):
            used[node] = _source_file_name(moment)
    if nodes and used and not nodes.keys() & used.keys():
        pods, others = next(iter(used.values())), next(iter(nodes.values()))
        raise BadSource(f"no Pod in {pods} runs on a Node in {others}: give files of one cluster")


def _source_file_name(moment: TimedObservation) -> str:
    return moment.place.partition(", ")[0]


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
