"""Finds who wrote an observed object: the user of an audited request, or the managers of its fields.

An API server gives each field to the manager that last changed it, and lists them in `managedFields`. The
observer has only a digest of an object's last version, so it cannot tell which fields have changed. An event
therefore gets the managers of all its fields, and `writer_of` looks up the changed field.

An atomic value, such as the taints of a Node, has one manager for all its parts. That manager made the change
only if no write was missed: in a watch, but not in the list after a gap.
Source: Kubernetes, "Server-Side Apply", field management.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

import msgspec

from ganger.domain.events import ObjectGone, ObjectObserved, Payload, kind_of
from ganger.domain.events.envelope import Writers, item_step, path_step
from ganger.domain.events.object_events import Added, Deleted, Updated
from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.interpreting.observing.observer import PARSE_ERRORS, Observation
from ganger.interpreting.workloads.kind_traits import traits_of
from ganger.interpreting.workloads.needed_kinds import EVENTS

_UNKNOWN: Final = ""
_PLACEHOLDERS: Final = ("ancient-changes", "before-first-apply", "unknown")
"""The API server's names for managers that it has merged, or does not know."""
_WRITTEN_METADATA: Final = ("annotations", "labels")
_WATCH_DELAY_US: Final = 5 * SECOND


class _Entry(msgspec.Struct, rename="camel"):
    """An entry of `managedFields`. That of the subresource `scale` has no time."""

    fields_v1: msgspec.Raw = msgspec.Raw(b"{}")
    manager: str = _UNKNOWN
    subresource: str = ""
    time: str | None = None

    @property
    def writer(self) -> str:
        return _UNKNOWN if self.manager in _PLACEHOLDERS else self.manager


class _Metadata(msgspec.Struct, rename="camel"):
    creation_timestamp: str | None = None
    managed_fields: list[_Entry] = []


class _ManagedObject(msgspec.Struct):
    metadata: _Metadata


class _Owner(NamedTuple):
    """A manager, and the parts that it owns of one value, as FieldsV1. No parts means the value itself."""

    name: str
    parts: dict[str, Any]


def find_writers(seen: Observation, payloads: Sequence[Payload], first: int, now: int) -> dict[int, Writers]:
    """Return the known writers by index in `payloads`. The events from the index `first` on are of `seen`."""
    if seen.kind == POD.name or (seen.api_group, seen.kind) in EVENTS:
        return {}
    return {
        index: writers
        for index in range(first, len(payloads))
        if (writers := _writers_of_event(seen, payloads[index], now)) is not None
    }


def _writers_of_event(seen: Observation, payload: Payload, now: int) -> Writers | None:
    if not isinstance(payload, Added | Updated | Deleted | ObjectObserved | ObjectGone):
        return None
    kind = payload.kind if isinstance(payload, ObjectObserved | ObjectGone) else kind_of(payload)
    if kind.partition(".")[0] != seen.kind:
        return None  # a consequence, such as the gang of a Job
    if isinstance(payload, Deleted | ObjectGone):
        return seen.writers if seen.change == "DELETED" else None
    if seen.change == "DELETED":
        return None
    try:
        return seen.writers or _managers_of_event(seen, payload, now)
    except PARSE_ERRORS:
        return None  # a change with unreadable `managedFields` is logged without a writer


def _managers_of_event(
    seen: Observation, payload: Added | Updated | ObjectObserved, now: int
) -> Writers | None:
    source = msgspec.json.encode(seen.object) if isinstance(seen.object, dict) else seen.object
    metadata = msgspec.json.decode(source, type=_ManagedObject).metadata
    entries = metadata.managed_fields
    is_one_write = seen.change == "MODIFIED"
    if not is_one_write and not isinstance(payload, Updated) and (creator := _creator(metadata)):
        return Writers(object=creator)
    if not entries or isinstance(payload, Added) or payload.object is msgspec.UNSET:
        return None
    if is_one_write and seen.kind != NODE.name and _is_status_newest(entries):
        return None
    owners = [_Owner(entry.writer, msgspec.json.decode(entry.fields_v1)) for entry in entries]
    managers = _managers_of_manifest(seen.kind, payload.object, owners, is_one_write=is_one_write)
    if is_one_write and isinstance(payload, ObjectObserved) and (sign := traits_of(payload.kind).edit_sign):
        managers["".join(map(path_step, sign))] = _manager_of_last_write(entries, now)
    return Writers(fields=dict(sorted(managers.items()))) if any(managers.values()) else None


def _creator(metadata: _Metadata) -> str:
    """Return the only manager of an object, if it has not written since the creation."""
    entries = [entry for entry in metadata.managed_fields if entry.subresource != "status"]
    if len(entries) != 1 or entries[0].time is None or metadata.creation_timestamp is None:
        return _UNKNOWN
    return entries[0].writer if entries[0].time <= metadata.creation_timestamp else _UNKNOWN


def _manager_of_last_write(entries: Sequence[_Entry], now: int) -> str:
    """Return the only manager that has just written. A write that only removes fields leaves no trace."""
    times = [
        (parse_rfc3339(each.time), each.writer) for each in entries if each.time and not each.subresource
    ]
    newest = max((at for at, _ in times), default=0)
    names = {name for at, name in times if at == newest}
    return names.pop() if len(names) == 1 and now - newest <= _WATCH_DELAY_US else _UNKNOWN


def _is_status_newest(entries: Sequence[_Entry]) -> bool:
    """Return whether the status was written after all else. Most events of jobs and quotas are such."""
    status_time = max((entry.time or "" for entry in entries if entry.subresource == "status"), default="")
    return all(entry.time and entry.time < status_time for entry in entries if entry.subresource != "status")


def _managers_of_manifest(
    kind: str, body: msgspec.Raw, owners: Sequence[_Owner], *, is_one_write: bool
) -> dict[str, str]:
    """Return the managers of the logged fields by path. Only the status of a Node is more than a report."""
    manifest = msgspec.json.decode(body)
    metadata = manifest.pop("metadata")
    of_metadata = _owners_of_part(owners, "f:metadata")
    ignored = ("apiVersion", "kind") if kind == NODE.name else ("apiVersion", "kind", "status")
    roots = [("", manifest, name, owners) for name in manifest if name not in ignored]
    roots += [("/metadata", metadata, name, of_metadata) for name in _WRITTEN_METADATA if name in metadata]
    managers: dict[str, str] = {}
    for path, parent, name, of_parent in roots:
        if of_value := _owners_of_part(of_parent, f"f:{name}"):
            managers |= _managers(path + path_step(name), parent[name], of_value, is_one_write=is_one_write)
    return managers


def _managers(path: str, value: Any, owners: Sequence[_Owner], *, is_one_write: bool) -> dict[str, str]:
    """Return the manager of most parts of `value` under `path`, and the exceptions under longer paths."""
    if not any(owner.parts for owner in owners):
        names = {owner.name for owner in owners}
        may_have_several_writers = not is_one_write and bool(value) and isinstance(value, dict | list)
        return {path: names.pop() if len(names) == 1 and not may_have_several_writers else _UNKNOWN}
    managers: dict[str, str] = {}
    of_parts: dict[str, str] = {}
    for step, key, part in _parts(value, owners):
        managers |= _managers(path + step, part, _owners_of_part(owners, key), is_one_write=is_one_write)
        of_parts[path + step] = managers.pop(path + step)
    counts = Counter(of_parts.values())
    usual = max(counts, key=counts.__getitem__, default=_UNKNOWN)
    if isinstance(value, list) and (len(counts) > 1 or managers or len(of_parts) < len(value)):
        usual = _UNKNOWN  # a reader may tell the items apart by other keys
    return managers | {part: name for part, name in of_parts.items() if name != usual} | {path: usual}


def _parts(value: Any, owners: Sequence[_Owner]) -> list[tuple[str, str, Any]]:
    """Return the fields or the owned items of a value, each after its step and its key in FieldsV1."""
    if isinstance(value, dict):
        return [(path_step(name), f"f:{name}", part) for name, part in value.items()]
    if not isinstance(value, list):
        return []
    keys = (key for owner in owners for key in owner.parts if key.startswith("k:"))
    identities = {key: msgspec.json.decode(key.removeprefix("k:")).items() for key in keys}
    return [
        (item_step(identity), key, item)
        for item in value
        for key, identity in identities.items()
        if isinstance(item, dict) and identity <= item.items()
    ]


def _owners_of_part(owners: Sequence[_Owner], key: str) -> list[_Owner]:
    return [_Owner(owner.name, owner.parts[key]) for owner in owners if key in owner.parts]
