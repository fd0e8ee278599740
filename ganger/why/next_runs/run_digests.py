"""Compares runs without what only names one run, or has no effect on its start."""

from collections.abc import Sequence
from hashlib import blake2b
from typing import Any, Final

from msgspec.json import encode

from ganger.domain.kube.kinds import POD
from ganger.domain.kube.phrase import Ref
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import Manifest
from ganger.trial.repeated_runs import RunObject
from ganger.why.next_runs.logged_runs import KINDS_BY_NAMING_FIELD

_IGNORED_FIELDS: Final = frozenset(("image", "schedule", "templateName", "ganger.dev/run-seconds"))
_FIELDS_WITH_LABELS: Final = ("labels", "annotations", "labelSelector")
_WORDS_OF_CHOICES: Final = ("queue", "priority", "topology", "project")
"""The value of a label with such a word in its key counts, even if it is also the job's name."""


def digest_of_run(state: State, job: Ref, objects: Sequence[RunObject]) -> bytes:
    """Return a digest that is equal for the objects of equal runs."""
    written = list(map(_written_fields, objects))
    are_labels_selected = state.has_affinity_terms or b'"labelSelector"' in encode(written)
    subjects = {each.subject for each in objects}
    names = {job.name, *(each.name for each in objects), *(each.uid for each in objects)}

    def without_names(value: Any, field: str, is_label: bool) -> Any:
        if isinstance(value, dict):
            keys = value.keys() - _IGNORED_FIELDS
            if field == "labels" and not are_labels_selected:
                keys = {key for key in keys if "/" in key or _is_choice(key)}
            is_label = is_label or field in _FIELDS_WITH_LABELS
            return {key: without_names(value[key], key, is_label) for key in keys}
        if isinstance(value, list):
            return [without_names(each, field, is_label) for each in value]
        if value not in names:
            return value
        if field in KINDS_BY_NAMING_FIELD:
            return "" if f"{KINDS_BY_NAMING_FIELD[field]}/{job.namespace}/{value}" in subjects else value
        return "" if is_label and not _is_choice(field) else value

    return blake2b(encode(without_names(written, "", False), order="sorted"), digest_size=16).digest()


def _is_choice(label: str) -> bool:
    return any(word in label.lower() for word in _WORDS_OF_CHOICES)


def _written_fields(written: RunObject) -> Manifest:
    manifest = written.manifest
    spec = manifest.get("spec")
    if spec and written.kind == POD.name:
        spec = {**spec, "nodeName": ""}
    return {
        "kind": written.kind,
        "labels": manifest["metadata"].get("labels"),
        "annotations": manifest["metadata"].get("annotations"),
        "spec": spec,
        "wrapped": manifest.get("wrapped"),
    }
