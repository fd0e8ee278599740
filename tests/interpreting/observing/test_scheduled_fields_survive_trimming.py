"""All that the scheduler reads of a Pod or a Node gets from a real cluster into the log.

The scheduler sees a manifest only through the reducer. So the reducer gets objects which note each key that
it asks for, and each such field must survive the observer. The objects are built from the trimmed types: the
first field that is lost on a path is then always asked of a part which the object has.
"""

from collections.abc import Iterator
from copy import deepcopy
from typing import Any

import msgspec
import pytest
from msgspec import inspect

from ganger.domain.events import Event, NodeAdded, PodAdded
from ganger.domain.reducer import fold
from ganger.domain.state import stored_manifests
from ganger.domain.state.state import State
from ganger.interpreting.observing.observer import Observer
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedNode, TrimmedPod
from support.objects.build import Manifest
from support.running.record_writing import seen

FieldPath = tuple[str | int, ...]

_DECODED: dict[str, Any] = {"Pod": stored_manifests.PodManifest, "Node": stored_manifests.ObjectManifest}


class _TrackingDict(dict[str, Any]):
    """The part of a manifest at `path`. It adds the path of each key that it is asked for to `asked`."""

    def __init__(self, fields: dict[str, Any], path: FieldPath, asked: set[FieldPath]) -> None:
        super().__init__({key: _tracking(value, (*path, key), asked) for key, value in fields.items()})
        self.path, self.asked = path, asked

    def __contains__(self, key: Any) -> bool:
        self.asked.add((*self.path, key))
        return super().__contains__(key)

    def __getitem__(self, key: str) -> Any:
        self.asked.add((*self.path, key))
        return super().__getitem__(key)

    def get(self, key: str, default: Any = None) -> Any:
        return self[key] if key in self else default


def _tracking(value: Any, path: FieldPath, asked: set[FieldPath]) -> Any:
    if isinstance(value, list):
        return [_tracking(each, (*path, index), asked) for index, each in enumerate(value)]
    return _TrackingDict(value, path, asked) if isinstance(value, dict) else value


def _full_value(form: inspect.Type, name: str = "") -> Any:
    """Return a value with all fields of `form`. Parts that are not trimmed are empty."""
    match form:
        case inspect.StructType(fields=fields):
            return {each.encode_name: _full_value(each.type, each.encode_name) for each in fields}
        case inspect.UnionType(types=(first, *_)):
            return _full_value(first, name)
        case inspect.ListType(item_type=inspect.DictType()):
            return []
        case inspect.ListType(item_type=item):
            return [_full_value(item)]
        case inspect.DictType():
            return {stored_manifests.RUN_SECONDS: "1"} if name in ("annotations", "requests") else {}
        case inspect.StrType() if name.endswith(("Time", "Timestamp")):
            return "2026-01-01T00:00:00Z"
        case inspect.StrType():
            return "Always" if name == "restartPolicy" else "a"  # an init container is then a sidecar
        case _:
            return {inspect.IntType: 1, inspect.BoolType: True}[type(form)]


def _paths(value: Any, path: FieldPath = ()) -> Iterator[FieldPath]:
    """Yield the path of each field in `value`."""
    if isinstance(value, list):
        for index, each in enumerate(value):
            yield from _paths(each, (*path, index))
    elif isinstance(value, dict):
        for key, each in value.items():
            yield (*path, key)
            yield from _paths(each, (*path, key))


def _parent_of(manifest: Manifest, path: FieldPath) -> Any:
    part: Any = manifest
    for step in path[:-1]:
        part = part[step]
    return part


def _variants(full: Manifest) -> Iterator[Manifest]:
    """Yield `full`, and `full` without each optional field: a reader may stop at the first that it finds."""
    yield full
    for path in _paths(full):
        if path[-1] not in ("metadata", "name"):
            del _parent_of(variant := deepcopy(full), path)[path[-1]]
            yield variant


def _typed_paths(form: inspect.Type, path: FieldPath = ()) -> Iterator[FieldPath]:
    """Yield the fields that a decoder of `form` reads."""
    match form:
        case inspect.StructType(fields=fields):
            for each in fields:
                yield (*path, each.encode_name)
                yield from _typed_paths(each.type, (*path, each.encode_name))
        case inspect.UnionType(types=types):
            for member in types:
                yield from _typed_paths(member, path)
        case inspect.CollectionType(item_type=item):
            yield from _typed_paths(item, (*path, 0))


def _paths_read_by_reducer(full: Manifest) -> set[FieldPath]:
    is_pod = full["kind"] == "Pod"
    asked = set(_typed_paths(inspect.type_info(_DECODED[full["kind"]])))
    if is_pod:
        owner = inspect.type_info(stored_manifests._OwnerReference)
        asked.update(_typed_paths(owner, ("metadata", "ownerReferences", 0)))

    def plain(raw: bytes) -> Any:
        return _tracking(msgspec.json.decode(raw), ("spec",) if is_pod else (), asked)

    def decode(raw: bytes) -> Any:
        manifest = msgspec.json.decode(raw, type=_DECODED[full["kind"]])
        metadata = manifest.metadata
        metadata.annotations = _tracking(metadata.annotations, ("metadata", "annotations"), asked)
        if is_pod:
            manifest.spec = _tracking(manifest.spec, ("spec",), asked)
        return manifest

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(stored_manifests, "_decode_json", plain)
        patch.setattr(stored_manifests, "_decode_pod" if is_pod else "_decode_object", decode)
        for variant in _variants(full):
            body = msgspec.Raw(msgspec.json.encode(variant))
            added = PodAdded(key="a/a", object=body) if is_pod else NodeAdded(key="a", object=body)
            fold(State(), [Event(1, 0, added)])
    return asked


def _survives(full: Manifest, path: FieldPath) -> bool:
    _parent_of(manifest := deepcopy(full), path).setdefault(path[-1], "")
    events = list(Observer().observe(seen(manifest), 0))
    added = [each for each in events if isinstance(each, PodAdded | NodeAdded)]
    assert added, events
    return path in _paths(msgspec.json.decode(added[0].object))


@pytest.mark.parametrize(
    ("kind", "kept", "deep_field"),
    [
        pytest.param("Pod", TrimmedPod, ("spec", "initContainers", 0, "ports", 0, "hostIP"), id="Pod"),
        pytest.param("Node", TrimmedNode, ("status", "images", 0, "sizeBytes"), id="Node"),
    ],
)
def test_each_field_that_the_scheduler_reads_survives_observation(
    kind: str, kept: type, deep_field: FieldPath
) -> None:
    full = _full_value(inspect.type_info(kept)) | {"apiVersion": "v1", "kind": kind}
    if kind == "Node":
        del full["metadata"]["namespace"]
    asked = _paths_read_by_reducer(full)
    assert deep_field in asked, "the reducer reads manifests in a way that this test does not see"
    lost = sorted(".".join(map(str, path)) for path in asked if not _survives(full, path))
    assert not lost, f"the scheduler reads {lost}, which a real cluster loses: add that to {kept.__module__}"
