"""A change that could help: a text for the user, and the edits that make the change."""

from collections.abc import Callable, Mapping
from copy import deepcopy
from typing import Any, TypeAlias

import msgspec

Manifest: TypeAlias = dict[str, Any]

Rewrite: TypeAlias = Callable[[Manifest], object]
"""Changes a manifest in place. Other changes may have been made to it before."""

_ASKED_METADATA = ("name", "namespace", "labels", "annotations")


class PutObject(msgspec.Struct, frozen=True):
    """Create an object, or replace it by its whole manifest."""

    manifest: Manifest


class DeleteObject(msgspec.Struct, frozen=True):
    """Delete the object `key` of a kind, as a user does."""

    kind: str
    key: str


class ChangeObject(msgspec.Struct, frozen=True):
    """Replace the object `key` of a kind after `rewrite` has changed it. With another name it is a new
    object."""

    kind: str
    key: str
    rewrite: Rewrite


class RecreateObjects(msgspec.Struct, frozen=True):
    """Delete Pods, then `others` from the last to the first, and create all of them again.

    Pods are given by key, groups and claims by kind and key. Each is created as its user created it, changed
    by `rewrite`.
    """

    pods: tuple[str, ...]
    others: tuple[tuple[str, str], ...]
    rewrite: Rewrite


class Configure(msgspec.Struct, frozen=True):
    """Configure the scheduler by a whole KubeSchedulerConfiguration."""

    document: Manifest


Edit: TypeAlias = PutObject | DeleteObject | ChangeObject | RecreateObjects | Configure


class CandidateChange(msgspec.Struct, frozen=True):
    """A change to be tested: all of `edits` together, in order.

    `kind` is the kind of change, `text` an instruction in the imperative. `subjects` are the changed objects;
    `before` and `after` the value that changes, if there is one.
    """

    kind: str
    text: str
    edits: tuple[Edit, ...]
    subjects: tuple[str, ...] = ()
    before: str | None = None
    after: str | None = None


class TriedChange(msgspec.Struct, frozen=True):
    """A change that was tested: it starts the object. For this, the Pods with the keys `evicted` are
    preempted. `victims` names their gangs for the user."""

    candidate: CandidateChange
    evicted: tuple[str, ...] = ()
    victims: str = ""


def unchanged(manifest: Manifest) -> None:
    """The Rewrite for objects that are created again without a change."""


def together(first: CandidateChange, second: CandidateChange) -> CandidateChange:
    """Both changes as one."""
    return CandidateChange(
        kind=f"{first.kind}+{second.kind}",
        text=f"{first.text}, and {second.text}",
        edits=(*first.edits, *second.edits),
        subjects=(*first.subjects, *second.subjects),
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
