"""Reads a cluster's past from the audit log of an API server."""

import heapq
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from itertools import chain
from operator import attrgetter
from tempfile import TemporaryFile
from typing import BinaryIO, Final, Self

import msgspec

from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import KINDS, NODE, POD, Kind
from ganger.domain.kube.times import LATEST, rfc3339
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.gang_systems.registry import adapter_for_kind
from ganger.sources.audit.entries import NO_OBJECT, AuditedRequest, parse_audit_entry
from ganger.sources.audit.followed_objects import (
    FOREIGN_GANGS,
    RESOURCES,
    SCHEDULING_RESOURCES,
    FollowedObjects,
    ObjectAddress,
)

_WRITES: Final = frozenset({"create", "delete", "deletecollection", "patch", "update"})


@dataclass(frozen=True)
class AuditLog:
    """A parsed audit log: a one-shot iterator of observations by time (microseconds), and notes on gaps."""

    observations: Iterator[tuple[int, ObjectAddress, Observation]]
    lacks: Sequence[str]


@contextmanager
def open_audit_log(
    entries: Iterable[bytes], name: str, declared_kinds: Iterable[Kind] = ()
) -> Iterator[AuditLog]:
    """Parse and sort the entries, and yield them as an AuditLog. `name` is for error messages.

    Raises BadRequest if it is of several clusters, or has nothing about scheduling.
    """
    omissions, resources = (
        AuditLogOmissions(),
        RESOURCES | {(kind.group, kind.plural): kind.name for kind in declared_kinds},
    )
    clusters: set[str] = set()
    with RequestsByTime() as requests:
        for request in chain.from_iterable(map(parse_audit_entry, entries)):
            if request is None:
                omissions.count_truncated_entry()
            elif (request.api_group, request.resource) in resources and _is_successful_write(request):
                requests.add(request)
                if (request.api_group, request.resource) in SCHEDULING_RESOURCES:
                    omissions.note_request_contents(request)
                    clusters.add(request.cluster)
        if not clusters:
            raise BadRequest(f"{name}: no change of a Node, Pod or PodGroup is in this audit log")
        if len(clusters) > 1:
            raise BadRequest(
                f"{name} covers {len(clusters)} clusters: {first_few(sorted(clusters))}. Export only one of "
                "them"
            )
        objects = FollowedObjects(resources)
        observed = (
            (request.at, place, seen)
            for request in requests
            for place, seen in objects.observations_from_request(request)
        )
        yield AuditLog(observed, tuple(omissions.describe_omissions()))


def _is_successful_write(request: AuditedRequest) -> bool:
    """Whether a request changed the object itself, not a subresource such as `token` or `scale`."""
    about = (request.api_group, request.resource)
    if about not in SCHEDULING_RESOURCES and request.subresource not in ("", "status"):
        return False
    return request.carried_out and request.verb in _WRITES


# What an audit log leaves out, in sentences for people.
#
# What is logged of a request is a matter of the API server's policy, and clouds have their own. A log does
# not name its policy, so the contents of its lines are counted.


_Resource = tuple[str, str]
"""API group and plural."""


class _Target(msgspec.Struct):
    name: str = ""


class _Binding(msgspec.Struct):
    target: _Target = msgspec.field(default_factory=_Target)


class AuditLogOmissions:
    """Finds what an audit log leaves out, such as response bodies, from its successful write requests."""

    def __init__(self) -> None:
        self._first = LATEST
        self._cut = 0
        self._unnamed: Counter[_Resource] = Counter()
        self._has_status = self._has_nodeless_bindings = False
        self._without_answer: set[_Resource] = set()
        self._without_spec: set[_Resource] = set()
        self._nodes: dict[str, bool] = {}
        """Whether the log describes the Nodes that it names."""

    def count_truncated_entry(self) -> None:
        self._cut += 1

    def note_request_contents(self, request: AuditedRequest) -> None:
        self._first = min(self._first, request.at)
        self._cut += request.cut
        resource = (request.api_group, request.resource)
        if _is_resource_of_kind(resource, POD) and request.subresource == "binding":
            self._count_binding(request)
        elif _is_resource_of_kind(resource, POD) and request.subresource == "status":
            self._has_status = True
        elif request.answer == NO_OBJECT and not request.cut and request.verb == "create":
            (self._without_spec if request.sent == NO_OBJECT else self._without_answer).add(resource)
            if not request.name and request.sent != NO_OBJECT:
                self._unnamed[resource] += 1
        elif request.answer == request.sent == NO_OBJECT and resource in FOREIGN_GANGS:
            self._without_spec.add(resource)
        if _is_resource_of_kind(resource, NODE) and request.verb != "delete":
            described = request.answer != NO_OBJECT or (
                request.sent != NO_OBJECT and request.verb == "create"
            )
            self._nodes[request.name] = described or self._nodes.get(request.name, False)

    def _count_binding(self, request: AuditedRequest) -> None:
        if request.sent == NO_OBJECT:
            self._has_nodeless_bindings = True
        else:
            self._nodes.setdefault(msgspec.json.decode(request.sent, type=_Binding).target.name, False)

    def describe_omissions(self) -> Iterator[str]:
        yield f"what existed before {rfc3339(self._first)} is known only where a later request shows it"
        unknown = sorted(name for name, described in self._nodes.items() if not described)
        if unknown:
            nodes = f"{count_noun(len(unknown), 'Node')} {by_count(len(unknown), 'is', 'are')}"
            yield f"{nodes} named in this log but not described: {first_few(unknown)}"
        if not any(self._nodes.values()):
            yield "no Node is described in this log: to check what fits, give a file with the Nodes, too"
        if not self._has_status:
            yield (
                "no status updates in this log: what the scheduler said of Pods is unknown,"
                " and when Pods ended is known from deletions only"
            )
        if self._has_nodeless_bindings:
            yield "bindings are in this log without their Nodes: where a Pod ran is not always known"
        for resource in sorted(self._without_spec):
            rest = (
                ": how many Pods each needs is unknown, and taken to be 1"
                if resource in FOREIGN_GANGS
                else ""
            )
            yield f"{_format_plural_kind(resource)} are in this log without their specs{rest}"
        for resource in sorted(self._without_answer - self._without_spec):
            yield (
                f"{_format_plural_kind(resource)} are in this log as they were requested: "
                f"what the API server added to"
                " them, such as a priority, is unknown"
            )
        for resource, count in sorted(self._unnamed.items()):
            found = " unless the scheduler names it later" if _is_resource_of_kind(resource, POD) else ""
            yield (
                f"{_format_plural_kind(resource)} with generateName "
                f"are in this log without their names ({count}):"
                f" each is lost{found}"
            )
        if self._cut:
            yield f"{count_noun(self._cut, 'line')} of this log {by_count(self._cut, 'was', 'were')} cut"


_PLURALS: Final = {
    (kind.group, kind.plural): kind.name[:-1] + kind.plural[len(kind.name) - 1 :] for kind in KINDS
}


def _format_plural_kind(resource: _Resource) -> str:
    """Return a name such as `Pods` or `PodGroups of Volcano`."""
    kind = FOREIGN_GANGS.get(resource)
    adapter = None if kind is None else adapter_for_kind(resource[0], kind)
    return _PLURALS[resource] if adapter is None else f"{kind}s of {adapter.system}"


def _is_resource_of_kind(resource: _Resource, kind: Kind) -> bool:
    return resource == (kind.group, kind.plural)


# Puts the requests of an audit log in the order of their times, whatever its size and its order.
#
# A log has its lines in the order in which requests ended. Several API servers write one each, and what
# clouds export may begin with the newest. So all that is needed of a log is sorted first: in memory while it
# is small, else part by part in temporary files, which are then read side by side.
#
# The order is that in which requests came in. A request that another one led to came in after it. Two for one
# object that overlap may stand the other way round than they were carried out; versions show that.


MAX_BUFFER_BYTES: Final = 64 << 20

_by_time: Final = attrgetter("at")
_encode: Final = msgspec.json.Encoder().encode
_decode: Final = msgspec.json.Decoder(AuditedRequest).decode


class RequestsByTime:
    """Sorts audit requests by time, spilling to temporary files. Use it as a context manager."""

    def __init__(self, most: int = MAX_BUFFER_BYTES) -> None:
        self._most = most
        self._held: list[tuple[int, bytes]] = []
        self._size = 0
        self._files: list[BinaryIO] = []
        self._open = ExitStack()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._open.close()

    def add(self, request: AuditedRequest) -> None:
        line = _encode(request)
        self._held.append((request.at, line))
        self._size += len(line)
        if self._size > self._most:
            self._spill_to_file()

    def __iter__(self) -> Iterator[AuditedRequest]:
        self._held.sort(key=lambda each: each[0])
        held = (_decode(line) for _, line in self._held)
        return heapq.merge(*map(self._read_spill_file, self._files), held, key=_by_time)

    def _spill_to_file(self) -> None:
        self._held.sort(key=lambda each: each[0])
        file = self._open.enter_context(TemporaryFile())  # noqa: SIM115 — it is closed on exit
        file.writelines(line + b"\n" for _, line in self._held)
        self._files.append(file)
        self._held, self._size = [], 0

    def _read_spill_file(self, file: BinaryIO) -> Iterator[AuditedRequest]:
        file.seek(0)
        return map(_decode, file)
