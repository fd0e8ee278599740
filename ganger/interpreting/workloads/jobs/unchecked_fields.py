"""Finds the fields of a job that ganger neither reads, nor knows to be harmless.

Their values are not stored. A log has only their paths, in the field UNCHECKED.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, islice
from typing import Any, Final

import msgspec

from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.domain.state.wanted_pods import SUMMARY
from ganger.interpreting.gpus import fractions
from ganger.interpreting.workloads.jobs import harmless_fields
from ganger.interpreting.workloads.jobs.job_kind import EACH_ITEM, EACH_VALUE, split_path
from ganger.interpreting.workloads.jobs.manifests import format_path
from ganger.interpreting.workloads.jobs.reader import JOINING_ANNOTATIONS, FieldPath
from ganger.interpreting.workloads.read_kinds.pod_templates import template_fields
from ganger.interpreting.workloads.trimming.declaration import FieldContent, Fields, ReadKind, fields
from ganger.interpreting.workloads.trimming.trimmed_objects import RETAINED_ANNOTATIONS

UNCHECKED: Final = "uncheckedFields"

type _Tree = Fields | FieldContent | None

_MAX_PATHS: Final = 8
_MAX_PATH_LENGTH: Final = 200
_MAX_DEPTH: Final = 32
_ENVELOPE: Final = fields(f"apiVersion kind status {SUMMARY}", metadata=harmless_fields.METADATA)
_GANG_KEY: Final = (
    r"gang(?!er)|(?:pod|task)-?group|group-(?:template-)?name|min-?(?:member|available)"
    r"|scheduling\.k8s\.io/workload-name|native-workload-scheduling"
)
_REQUESTING_KEY: Final = re.compile(
    r"^gpu-|(?:nvidia\.com|amd\.com|volcano\.sh|kai\.scheduler|run\.ai|hami\.io|koordinator\.sh)/.*gpu"
    r"|^nvidia\.com/mig-[0-9]"
    rf"|{_GANG_KEY}|scheduler-name"
    r"|(?:numa|task)-topology|/segment-(?:size|topology-required)|prebuilt-workload|allowed-resource-flavors",
    re.IGNORECASE,
)
"""The labels and annotations by which Volcano, KAI, HAMi, YuniKorn or Kueue are asked for GPUs or a gang."""
_NATIVE_GANG_PATH: Final = re.compile(
    r"spec\.scheduling\b|\[scheduling\.k8s\.io/|\[ray\.io/(?:native-workload|gang)-scheduling"
)
"""The fields and keys by which a job can ask for PodGroups of Kubernetes."""
_OTHER_GANG_PATH: Final = re.compile(rf"\[.*(?:{_GANG_KEY})|podGroupPolicy", re.IGNORECASE)
_READ_KEYS: Final = {
    *(key for key in RETAINED_ANNOTATIONS if key not in fractions.ANNOTATIONS and "/segment-" not in key),
    GANG_MINIMUM,
    GANG_NAME,
    "scheduling.x-k8s.io/pod-group",
}


def with_unchecked_fields(declared: ReadKind, *paths: str, is_of_user: bool = False) -> ReadKind:
    """Extend a kind's declaration to record the paths of the fields that ganger does not evaluate.

    `paths` are such fields too, even if they are stored. A user's JobKind lists no harmless fields. So of
    its undeclared fields outside a Pod's spec, only Pod templates count.
    """
    steps = {path.removeprefix("."): split_path(path) for path in paths}
    kept = {**declared.kept, UNCHECKED: FieldContent.TEXT}
    read = {**kept, "metadata": fields(annotations=fields("", " ".join(declared.annotations)))}
    known = {**_ENVELOPE, "spec": harmless_fields.SPECS.get(declared.name, {})}
    defaults = harmless_fields.DEFAULTS.get(declared.name, {})

    def derive_unchecked(name: str, text: bytes | msgspec.Raw) -> dict[str, Any]:
        derived, manifest = declared.derive(name, text) if declared.derive else {}, msgspec.json.decode(text)
        listed = (path for path in steps if _is_path_set(manifest, steps[path]))
        unknown = _unknown_paths(_without_defaults(manifest, defaults), read, known, (), is_of_user)
        found = _first_paths(chain(listed, unknown))
        return derived | ({UNCHECKED: found} if found else {})

    return declared._replace(kept=kept, derive=derive_unchecked)


def unchecked_fields_of_pod(pod: Any) -> dict[str, list[str]]:
    """Return the field UNCHECKED for a bare Pod or a Pod template; nothing if all its fields are known."""
    known = {**_ENVELOPE, **harmless_fields.POD_TEMPLATE}
    found = _first_paths(_unknown_paths(pod, template_fields(()), known, (), False))
    return {UNCHECKED: found} if found else {}


def unchecked_paths_of_pod_group(kind: str, spec: Any) -> list[str]:
    """Return the paths of the unknown fields in the spec of another scheduler's PodGroup."""
    known = harmless_fields.POD_GROUP_SPECS.get(kind, {})
    return _first_paths(_unknown_paths(spec, None, known, ("spec",), False))


def unchecked_paths(manifest: Mapping[str, Any]) -> tuple[str, ...]:
    """Return the path of each field that is set in a job, and that ganger does not evaluate."""
    paths = manifest.get(UNCHECKED)
    return tuple(map(str, paths)) if isinstance(paths, list) else ()


def unchecked_clauses(manifest: Mapping[str, Any]) -> tuple[str, ...]:
    return tuple(f"the field {path} was not checked" for path in unchecked_paths(manifest))


def with_own_unchecked_fields(declared: ReadKind, manifest: Mapping[str, Any]) -> Mapping[str, Any]:
    """Add the field UNCHECKED to a manifest that is not trimmed for a log."""
    derived = declared.derive("", msgspec.json.encode(manifest)) if declared.derive else {}
    return {**manifest, UNCHECKED: derived.get(UNCHECKED, [])}


def unchecked_gang_requests(paths: Iterable[str]) -> list[str]:
    """Return those paths of unchecked fields by which a job asks any scheduler for a gang."""
    return [path for path in paths if _NATIVE_GANG_PATH.search(path) or _OTHER_GANG_PATH.search(path)]


def has_unread_gang(manifest: Mapping[str, Any]) -> bool:
    """Whether a field of a job that ganger does not evaluate may ask for PodGroups of Kubernetes."""
    return any(_NATIVE_GANG_PATH.search(path) for path in unchecked_paths(manifest))


def _without_defaults(manifest: Any, defaults: Mapping[str, str]) -> Any:
    """Return a job without the fields of its `spec` that have the value in `defaults`."""
    if not defaults or not isinstance(spec := manifest.get("spec"), dict):
        return manifest
    return {**manifest, "spec": {name: value for name, value in spec.items() if value != defaults.get(name)}}


def _first_paths(paths: Iterator[str]) -> list[str]:
    return [path[:_MAX_PATH_LENGTH] for path in islice(paths, _MAX_PATHS)]


def _unknown_paths(value: Any, read: _Tree, known: _Tree, path: FieldPath, is_of_user: bool) -> Iterator[str]:
    """Yield the paths of the set fields that neither tree has. `known` can detail a field of `read`."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from _unknown_paths(item, read, known, (*path, index), is_of_user)
    if not isinstance(value, dict):
        return
    if read is FieldContent.POD_TEMPLATE or read is FieldContent.POD_PATCH:
        read, known = template_fields(()), harmless_fields.POD_TEMPLATE
    elif is_of_user and _subtree(read, "spec") == template_fields(())["spec"]:  # a role is its own template
        known = harmless_fields.POD_TEMPLATE
    elif isinstance(read, FieldContent) and known is None:
        return
    is_of_user = is_of_user and known is not harmless_fields.POD_TEMPLATE["spec"]
    # `[]` enables a plugin of Volcano.
    unset: tuple[object, ...] = (None, "") if path[-1:] == ("plugins",) else (None, "", [])
    for name in sorted(value):
        inner, of_read, of_known = value[name], _subtree(read, name), _subtree(known, name)
        if of_known is FieldContent.LABELS and isinstance(inner, dict):
            read_keys = [key for key in JOINING_ANNOTATIONS if _subtree(of_read, key)]
            keys = (key for key in sorted(inner) if _requests_gpus_or_gang(key, is_label=name == "labels"))
            yield from (f"{format_path((*path, name))}[{key}]" for key in keys if key not in read_keys)
        elif isinstance(of_known, FieldContent) or inner in unset:
            continue
        elif of_read is not None or of_known is not None:
            yield from _unknown_paths(inner, of_read, of_known, (*path, name), is_of_user)
        elif is_of_user:
            for template in _pod_template_paths(inner, (*path, name)):
                yield f"{format_path(template)}, which no role of its JobKind names,"
        else:
            yield format_path((*path, name))


def _subtree(tree: _Tree, name: str) -> _Tree:
    """Return what `tree` has for a field. A wildcard that stores only the field's name does not read it."""
    return None if tree is None or isinstance(tree, FieldContent) else tree.get(name, tree.get("*") or None)


def _requests_gpus_or_gang(key: str, *, is_label: bool) -> bool:
    """Whether a key asks for something that ganger does not simulate. Plain labels are the user's own."""
    is_users = is_label and "/" not in key
    is_read = key in _READ_KEYS or key.startswith("kueue.x-k8s.io/pod-group-")
    return not (is_users or is_read) and _REQUESTING_KEY.search(key) is not None


def _pod_template_paths(value: Any, path: FieldPath) -> Iterator[FieldPath]:
    if isinstance(value, dict) and isinstance(value.get("containers"), list) and value["containers"]:
        yield path[:-1] if path[-1] == "spec" else path
    elif path[-1] == "containers" and isinstance(value, list) and value:  # beside fields that are read
        yield path
    elif isinstance(value, dict | list) and len(path) < _MAX_DEPTH:
        for step, inner in sorted(value.items()) if isinstance(value, dict) else enumerate(value):
            yield from _pod_template_paths(inner, (*path, step))


def _is_path_set(value: Any, steps: Sequence[str]) -> bool:
    if not steps:
        return value not in (None, False, "", [])
    if steps[0] == EACH_ITEM:
        return isinstance(value, list) and any(_is_path_set(each, steps[1:]) for each in value)
    if steps[0] == EACH_VALUE:
        return isinstance(value, dict) and any(_is_path_set(each, steps[1:]) for each in value.values())
    return isinstance(value, dict) and _is_path_set(value.get(steps[0]), steps[1:])
