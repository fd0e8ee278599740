"""What the searches share to make their remedies."""

from collections.abc import Mapping, Sequence
from copy import deepcopy
from typing import Any

from msgspec.structs import replace

from ganger.domain.findings.edits import Manifest, RecreateObjects
from ganger.domain.findings.finding import Remedy
from ganger.domain.findings.phrase import joined
from ganger.domain.kube.wording import number_of, pods_named
from ganger.domain.state.objects import Pod

_ASKED_METADATA = ("name", "namespace", "labels", "annotations")


def unchanged(manifest: Manifest) -> None:
    """The Rewrite for objects that are created again without a change."""


def together(*remedies: Remedy) -> Remedy:
    """All of `remedies` as one, with the victims of the first."""
    parts = tuple(part for each in remedies for part in each.parts or (each,))
    if len(parts) == 1:
        return parts[0]
    has_commands = all(part.commands for part in parts)
    return Remedy(
        kind="+".join(part.kind for part in parts),
        phrase=joined((part.phrase for part in parts), ", and "),
        edits=tuple(edit for part in parts for edit in part.edits),
        subjects=tuple(subject for part in parts for subject in part.subjects),
        commands=tuple(each for part in parts for each in part.commands) if has_commands else (),
        evicts=remedies[0].evicts,
        parts=parts,
        for_job=next((part.for_job for part in parts if part.for_job), None),
    )


def of_pods(remedy: Remedy, pods: Sequence[Pod]) -> Remedy:
    """`remedy` for the spec of `pods`. Its phrase lacks their names: `remove the nodeSelector from`."""
    is_recreated = any(isinstance(each, RecreateObjects) for each in remedy.edits)
    again = f", and create {number_of(len(pods), 'it', 'them')} again" if is_recreated else ""
    return replace(
        remedy,
        phrase=(*remedy.phrase, f" {pods_named(pods)}{again}"),
        subjects=remedy.subjects or tuple(pod.subject for pod in pods),
        pods=tuple(pod.key for pod in pods),
    )


def subject_of(manifest: Mapping[str, Any]) -> str:
    """`Kind/namespace/name` of a namespaced object."""
    metadata = manifest["metadata"]
    return f"{manifest['kind']}/{metadata['namespace']}/{metadata['name']}"


def as_asked(stored: Mapping[str, Any]) -> Manifest:
    """The manifest of an object as its user would write it, without the fields that the cluster has set."""
    made: Manifest = deepcopy(dict(stored))
    made["metadata"] = {name: value for name, value in made["metadata"].items() if name in _ASKED_METADATA}
    made.pop("status", None)
    return made
