"""The fields of a job that shape its Pods or claims, and that ganger does not evaluate.

Their values are not stored. A log has only the declared paths of those that are set, in the field UNCHECKED.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

import msgspec

from ganger.domain.workloads.jobs.job_kind import EACH_ITEM, EACH_VALUE, split_path
from ganger.domain.workloads.trimming.declaration import ReadKind, fields

UNCHECKED: Final = "uncheckedFields"


def with_unchecked_fields(declared: ReadKind, *paths: str) -> ReadKind:
    """Extend a kind's declaration to record which of these unevaluated field paths a job sets."""
    steps = {path: split_path(path) for path in paths}

    def derive_unchecked(name: str, text: bytes | msgspec.Raw) -> dict[str, Any]:
        derived, written = declared.derive(name, text) if declared.derive else {}, bytes(text)
        named = [path for path in paths if f'"{steps[path][-1]}"'.encode() in written]
        manifest = msgspec.json.decode(written) if named else {}
        found = [path.removeprefix(".") for path in named if _is_path_set(manifest, steps[path])]
        return derived | ({UNCHECKED: found} if found else {})

    kept = {**declared.kept, **fields(UNCHECKED)}
    return declared._replace(kept=kept, derive=derive_unchecked, unchecked=paths)


def unchecked_clauses(manifest: Mapping[str, Any]) -> tuple[str, ...]:
    """Return a clause for each field that is set in a job, and that ganger does not evaluate."""
    paths = manifest.get(UNCHECKED)
    return tuple(f"the field {path} was not checked" for path in (paths if isinstance(paths, list) else ()))


def _is_path_set(value: Any, steps: Sequence[str]) -> bool:
    if not steps:
        return value not in (None, False, "", [])
    if steps[0] == EACH_ITEM:
        return isinstance(value, list) and any(_is_path_set(each, steps[1:]) for each in value)
    if steps[0] == EACH_VALUE:
        return isinstance(value, dict) and any(_is_path_set(each, steps[1:]) for each in value.values())
    return isinstance(value, dict) and _is_path_set(value.get(steps[0]), steps[1:])
