"""Follows objects through the requests of an audit log: what a watch would have shown of them.

Most requests are in the log with the object that came of them. Where there is only what was asked for, it is
merged into what is known: so are bindings, and the status that kubelets write. Of an object that the log has
never shown, a request alone shows nothing, and a binding or a deletion of it is no news.

Each API server dates its lines by its own clock. So a binding may stand before the Pod that it is about, and
an update after the deletion. Both are detected by the uid, for as long as it is among the last
`MAX_REMEMBERED`.

The request that creates a Pod with `generateName` lacks its name. When the scheduler binds or refuses an
unknown Pod with such a name, that is the oldest of these. If they differ, it stays unknown.
"""

from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.events.envelope import Writers, path_step
from ganger.domain.kube.kinds import EVENT, EVENT_OF_GROUP, KINDS
from ganger.domain.kube.times import rfc3339
from ganger.domain.objects import TERMINAL_PHASES
from ganger.interpreting.observing.event_slots import is_worth_storing, may_be_worth_storing
from ganger.interpreting.observing.observer import PARSE_ERRORS, Observation
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
from ganger.interpreting.workloads.registry import READ_KINDS
from ganger.interpreting.workloads.trimming.observed_manifests import decode_as
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Trimmed,
    TrimmedEvent,
    TrimmedNode,
    TrimmedPod,
    TrimmedPodStatus,
)
from ganger.sources.audit.entries import NO_OBJECT, AuditedRequest

FOREIGN_GANGS: Final = {
    (api_group, f"{kind.lower()}s"): kind for adapter in ADAPTERS for api_group, kind in adapter.kinds
}
"""The kinds that are gangs of other systems, by API group and resource."""

SCHEDULING_RESOURCES: Final = {(kind.group, kind.plural): kind.name for kind in KINDS} | FOREIGN_GANGS
"""The kinds that matter for scheduling, by API group and resource."""

RESOURCES: Final = SCHEDULING_RESOURCES | {
    (kind.group, kind.plural): kind.name
    for kind in (EVENT, EVENT_OF_GROUP, *(each.kind for each in READ_KINDS))
}
"""These, and the kinds that are only read."""

MAX_REMEMBERED: Final = 1_000


class _ContainerStatus(Trimmed):
    image: str | None = None
    last_state: dict[str, Any] | None = None
    name: str | None = None
    restart_count: int | None = None
    started: bool | None = None
    state: dict[str, Any] | None = None


class _AuditedStatus(TrimmedPodStatus):
    container_statuses: list[_ContainerStatus] | None = None
    init_container_statuses: list[_ContainerStatus] | None = None
    message: str | None = None


class _AuditedPod(TrimmedPod, kw_only=True):
    status: _AuditedStatus = msgspec.field(default_factory=_AuditedStatus)


_PODS: Final = ("", "pods")
_TRIMMING_DECODERS: Final[dict[tuple[str, str], msgspec.json.Decoder[Any]]] = {
    ("", "nodes"): msgspec.json.Decoder(TrimmedNode),
    _PODS: msgspec.json.Decoder(_AuditedPod),
}
"""Decoders for the kinds with many objects, so that little of each is in memory."""

_KUBELET_USER_PREFIX: Final = "system:node:"

_PATH_STEPS: Final = 3
"""So many steps lead to a label, a limit of a quota, or a resource of a Node."""

_RANDOM_LETTERS: Final = 5
_LONGEST_PREFIX: Final = 58
"""A generated name is so much of `generateName`, and the random letters. Source: k8s.io/apiserver, names."""


class ObjectAddress(NamedTuple):
    """The address of an object in the API; `namespace` is empty for a cluster-scoped one."""

    api_group: str
    resource: str
    namespace: str
    name: str


type _Seen = tuple[ObjectAddress, Observation]


class _Metadata(msgspec.Struct, rename="camel"):
    deletion_grace_period_seconds: int | None = None
    deletion_timestamp: str | None = None
    finalizers: list[str] | None = None
    name: str = ""
    namespace: str | None = None
    resource_version: str = ""
    uid: str = ""


class _Item(msgspec.Struct):
    metadata: _Metadata = msgspec.field(default_factory=_Metadata)


class _Answer(_Item):
    """A logged response body: an object, a list or a Status. Only an object has `metadata.name`."""

    items: list[_Item] | None = None

    def shows_object_is_gone(self, verb: str) -> bool:
        """Whether the object was deleted, and no finalizer or grace period blocks its removal."""
        metadata = self.metadata
        deleted = verb == "delete" or metadata.deletion_timestamp is not None
        return deleted and not metadata.finalizers and not metadata.deletion_grace_period_seconds


class _Followed(NamedTuple):
    """An object as it was last known. `uid` is empty, and `version` 0, if the log lacks them."""

    uid: str
    version: int
    body: bytes

    def has_other_uid(self, uid: str) -> bool:
        """Whether `uid` and this object's uid are both known and differ, as after a re-creation."""
        return bool(uid and self.uid) and uid != self.uid


class _Unnamed(NamedTuple):
    """The create requests with one `generateName`: their common body (None if they differ) and times."""

    sent: dict[str, Any] | None
    times: deque[int]


class _BoundedDict[T](dict[str, T]):
    """A dict that retains only its newest `MAX_REMEMBERED` entries."""

    def __setitem__(self, key: str, value: T) -> None:
        super().__setitem__(key, value)
        if len(self) > MAX_REMEMBERED:
            del self[next(iter(self))]


class FollowedObjects:
    """Reconstructs a cluster's objects from the write requests in its audit log."""

    def __init__(self, resources: Mapping[tuple[str, str], str] = RESOURCES) -> None:
        self._resources = resources
        self._known: dict[ObjectAddress, _Followed] = {}
        self._early: _BoundedDict[list[AuditedRequest]] = _BoundedDict()
        """The newest few requests about objects that are not known, by uid."""
        self._ended: _BoundedDict[None] = _BoundedDict()
        """The uids of deleted objects."""
        self._unnamed: _BoundedDict[_Unnamed] = _BoundedDict()
        """By `namespace/prefix`."""
        self._outdated: set[ObjectAddress] = set()
        """The known objects with a write whose result the log has not shown yet."""

    def observations_from_request(self, request: AuditedRequest) -> Iterator[_Seen]:
        """Apply a successful write request, and yield each changed object as a watch would show it."""
        place = ObjectAddress(request.api_group, request.resource, request.namespace, request.name)
        was_outdated = place in self._outdated
        if request.answer == NO_OBJECT and place in self._known:
            self._outdated.add(place)  # until the request is applied
        try:
            for where, seen in self._apply_request(place, request):
                if not was_outdated or request.answer != NO_OBJECT or seen.change == "DELETED":
                    self._outdated.discard(where)
                event = decode_as(seen.object, TrimmedEvent) if seen.kind == EVENT.name else None
                if event is not None and not is_worth_storing(event):
                    self._known.pop(where, None)  # no request shows when an Event expires
                    if not may_be_worth_storing(event):
                        continue
                if where[:2] == _PODS or event is not None:
                    yield where, seen
                else:
                    writers = _writers_of_request(request, seen, was_outdated=was_outdated)
                    yield where, msgspec.structs.replace(seen, writers=writers)
        except PARSE_ERRORS:
            if request.answer != NO_OBJECT:  # the observer reports what is wrong with it
                body = bytes(request.answer)
                yield place, Observation("MODIFIED", place.api_group, self._resources[place[:2]], body)

    def _apply_request(self, place: ObjectAddress, request: AuditedRequest) -> Iterator[_Seen]:
        answer = msgspec.json.decode(request.answer, type=_Answer | None)
        if request.verb == "deletecollection":
            yield from self._apply_delete_collection(request, answer)
        elif answer is not None and answer.metadata.name:
            place = place._replace(namespace=answer.metadata.namespace or "", name=answer.metadata.name)
            yield from self._apply_response_object(place, request, answer)
        elif request.verb == "delete" or request.subresource == "eviction":
            known = self._known.get(place)
            if known is None or known.has_other_uid(request.uid):
                return
            said = request.verb == "delete" and answer is not None
            if said or _is_deleted_at_once(place, known, request):
                yield self._remove_object(place)
        else:
            yield from self._apply_request_body(place, request)

    def _apply_response_object(
        self, place: ObjectAddress, request: AuditedRequest, answer: _Answer
    ) -> Iterator[_Seen]:
        uid, version = answer.metadata.uid, int(answer.metadata.resource_version or 0)
        previous = self._known.get(place)
        if answer.shows_object_is_gone(request.verb):
            self._ended[uid] = None
            if previous is not None and not previous.has_other_uid(uid):
                yield self._remove_object(place)
            return
        if not version or uid in self._ended or (previous is not None and version <= previous.version):
            return  # a dry run, or nothing that is new
        if previous is not None and not previous.uid:
            uid = ""  # it would look like another object
        yield self._store_object(place, _Followed(uid, version, bytes(request.answer)))
        for early in self._early.pop(uid, ()):
            yield from self._apply_request_body(place, early)

    def _apply_request_body(self, place: ObjectAddress, request: AuditedRequest) -> Iterator[_Seen]:
        """Update an object from the request body, since no response was logged; yield the change."""
        sent = msgspec.json.decode(request.sent)
        previous = self._known.get(place)
        if sent is None:
            if previous is None and place.name and place[:2] in FOREIGN_GANGS:  # its Pods refer to it
                yield self._store_object(
                    place, _Followed("", 0, _build_object_from_request(place, request.at, {}))
                )
            return
        uid = request.uid or (sent.get("metadata") or {}).get("uid") or ""
        if previous is None and place[:2] == _PODS and _binds_or_marks_unschedulable(request, sent):
            yield from self._add_pod_from_unnamed_create(place)
            previous = self._known.get(place)
        if previous is not None and not previous.has_other_uid(uid):
            body = _object_after_request(msgspec.json.decode(previous.body), request, sent)
            if body is not None:
                yield self._store_object(place, previous._replace(body=msgspec.json.encode(body)))
        elif uid:
            self._early[uid] = [*self._early.get(uid, ())[-4:], request]
        elif request.verb == "create" and not request.subresource and place.name:
            yield self._store_object(
                place, _Followed("", 0, _build_object_from_request(place, request.at, sent))
            )
        elif request.verb == "create" and not request.subresource and place[:2] == _PODS:
            self._remember_generate_name_pod(request, sent)

    def _remember_generate_name_pod(self, request: AuditedRequest, sent: dict[str, Any]) -> None:
        key = f"{request.namespace}/{sent['metadata']['generateName'][:_LONGEST_PREFIX]}"
        before = self._unnamed.pop(key, _Unnamed(sent, deque()))
        before.times.append(request.at)
        self._unnamed[key] = before if before.sent == sent else before._replace(sent=None)

    def _add_pod_from_unnamed_create(self, place: ObjectAddress) -> Iterator[_Seen]:
        """Yield the Pod at `place`, if it matches an earlier create request with a `generateName`."""
        key = f"{place.namespace}/{place.name[:-_RANDOM_LETTERS]}"
        if key in self._unnamed:
            sent, times = self._unnamed[key]
            at = times.popleft()
            if not times:
                del self._unnamed[key]
            if sent is not None:
                yield self._store_object(place, _Followed("", 0, _build_object_from_request(place, at, sent)))

    def _store_object(self, place: ObjectAddress, now: _Followed) -> _Seen:
        """Store the trimmed object and return its MODIFIED observation. An invalid one is not stored."""
        with suppress(msgspec.ValidationError):
            now = now._replace(body=_trim_object(place, now))
            self._known[place] = now
        return place, Observation("MODIFIED", place.api_group, self._resources[place[:2]], now.body)

    def _apply_delete_collection(self, request: AuditedRequest, answer: _Answer | None) -> Iterator[_Seen]:
        """Yield the deletions by a `deletecollection`: of the response's items, else of all objects."""
        items = None if answer is None else answer.items
        if items is None and request.selective:
            return
        uids = None if items is None else {each.metadata.uid for each in items}
        where = (request.api_group, request.resource, request.namespace)
        for place, known in [each for each in self._known.items() if each[0][:3] == where]:
            if (uids is None or known.uid in uids) and _is_deleted_at_once(place, known, request):
                yield self._remove_object(place)

    def _remove_object(self, place: ObjectAddress) -> _Seen:
        body = self._known.pop(place).body
        return place, Observation("DELETED", place.api_group, self._resources[place[:2]], body)


def _writers_of_request(request: AuditedRequest, seen: Observation, *, was_outdated: bool) -> Writers | None:
    """Return the user of a request as the writer of what the request can have changed.

    A response also shows the writes that the log lacks, such as a status that its policy leaves out.
    """
    if not request.user:
        return None
    if request.verb == "create" or seen.change == "DELETED":
        removes_finalizer = request.verb in ("patch", "update")
        return None if removes_finalizer else Writers(audited=True, object=request.user)
    if request.verb == "delete":
        return None
    patch = msgspec.json.decode(request.sent) if request.verb == "patch" else None
    if isinstance(patch, dict):
        fields = dict.fromkeys(sorted(_patched_paths("", patch)), request.user)
    elif was_outdated:
        return None
    elif request.subresource == "status":
        fields = {"/status": request.user}
    else:
        fields = {"": request.user, "/status": ""}
    return Writers(audited=True, fields=fields)


def _patched_paths(path: str, patch: Any) -> Iterator[str]:
    """Yield the paths that a merge patch sets or removes, without keys that the log may not keep."""
    if not isinstance(patch, dict) or path == "/metadata/annotations" or path.count("/") == _PATH_STEPS:
        yield path
        return
    for name, part in patch.items():
        if not name.startswith("$"):
            yield from _patched_paths(path + path_step(name), part)


def _object_after_request(
    body: dict[str, Any], request: AuditedRequest, sent: dict[str, Any]
) -> dict[str, Any] | None:
    """Apply a request without a logged response to the object `body`; None if it changes nothing."""
    if request.subresource == "binding":
        return apply_strategic_merge(body, {"spec": {"nodeName": sent["target"]["name"]}})
    if request.verb == "patch":
        return apply_strategic_merge(body, sent)
    if request.verb != "update":
        return None
    if request.subresource == "status":
        return {**body, "status": sent.get("status")}
    return {**sent, "metadata": {**body["metadata"], **sent["metadata"]}}


def _binds_or_marks_unschedulable(request: AuditedRequest, sent: dict[str, Any]) -> bool:
    conditions = (sent.get("status") or {}).get("conditions") or ()
    return request.subresource == "binding" or any(
        (each.get("type"), each.get("status")) == ("PodScheduled", "False") for each in conditions
    )


def _build_object_from_request(place: ObjectAddress, at: int, sent: dict[str, Any]) -> bytes:
    """Build an object from its request, since the log lacks the API server's response."""
    metadata = {
        **(sent.get("metadata") or {}),
        "name": place.name,
        "creationTimestamp": rfc3339(at),
    }
    if place.namespace:
        metadata["namespace"] = place.namespace
    return msgspec.json.encode({**sent, "metadata": metadata})


def _trim_object(place: ObjectAddress, now: _Followed) -> bytes:
    form = _TRIMMING_DECODERS.get(place[:2])
    if form is not None:
        trimmed = form.decode(now.body)
        trimmed.metadata.uid = now.uid
    else:
        trimmed = msgspec.json.decode(now.body)
        trimmed["metadata"]["uid"] = now.uid
        trimmed["metadata"].pop("managedFields", None)
        trimmed.pop("@type", None)  # which Google Cloud adds
    return msgspec.json.encode(trimmed)


def _is_deleted_at_once(place: ObjectAddress, known: _Followed, request: AuditedRequest) -> bool:
    """Whether a delete request removes the object at once. A running Pod waits for its kubelet."""
    if place[:2] != _PODS or request.user.startswith(_KUBELET_USER_PREFIX):
        return True
    pod = _TRIMMING_DECODERS[_PODS].decode(known.body)
    return not pod.spec.node_name or pod.status.phase in TERMINAL_PHASES


# What an object looks like after a patch of which only the request is known.
#
# An audit log does not record of which kind a patch is. So it is taken as the strategic merge patch that
# kubelets, schedulers and kubectl send: fields are merged, null removes one, and the items of most lists are
# identified by a field of theirs. Of a JSON patch, nothing is taken.


_MERGE_KEYS: Final = ("type", "name", "uid")
"""The fields that identify items: of conditions, of containers and gates, and of owner references."""
_REPLACED_LISTS: Final = ("containerStatuses", "initContainerStatuses")
"""Lists without a merge key. Merged, a container would be waiting and running at once."""


def apply_strategic_merge(body: Mapping[str, Any], patch: Mapping[str, Any]) -> dict[str, Any]:
    merged = {} if patch.get("$patch") == "replace" else dict(body)
    for field, value in patch.items():
        if field.startswith("$"):
            continue
        if value is None:
            merged.pop(field, None)
        elif field in _REPLACED_LISTS:
            merged[field] = value
        else:
            merged[field] = _merge_values(merged.get(field), value)
    return merged


def _merge_values(old: Any, new: Any) -> Any:
    if isinstance(new, dict):
        return apply_strategic_merge(old if isinstance(old, dict) else {}, new)
    if isinstance(new, list) and isinstance(old, list) and new:
        for field in _MERGE_KEYS:
            if all(isinstance(each, dict) and field in each for each in [*old, *new]):
                return _merge_list_by_key(old, new, field)
    return new


def _merge_list_by_key(old: Sequence[Any], new: Sequence[Any], field: str) -> list[Any]:
    items = {each[field]: each for each in old}
    for each in new:
        if each.get("$patch") == "delete":
            items.pop(each[field], None)
        else:
            items[each[field]] = apply_strategic_merge(items.get(each[field], {}), each)
    return list(items.values())
