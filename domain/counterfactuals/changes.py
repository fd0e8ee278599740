"""A change that could help: a text for the user, and the edits that make the change."""

from collections.abc import Mapping
from copy import deepcopy
from typing import Any

import msgspec

from ganger.domain.findings.edits import Edit, Manifest

_ASKED_METADATA = ("name", "namespace", "labels", "annotations")


class CandidateChange(msgspec.Struct, frozen=True):
    """A change to be tested: all of `edits` together, in order.

    `kind` is the kind of change, `text` an instruction in the imperative. `subjects` are the changed objects;
    `before` and `after` the value that changes, if there is one. A change of the waiting Pods has
    `in_template`, the words that come before `the template of Job tune`. A deletion says what each subject
    `frees`. A change that consists of several has their `parts`.
    """

    kind: str
    text: str
    edits: tuple[Edit, ...]
    subjects: tuple[str, ...] = ()
    before: str | None = None
    after: str | None = None
    in_template: str = ""
    frees: tuple[str, ...] = ()
    parts: tuple["CandidateChange", ...] = ()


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
        parts=(*(first.parts or (first,)), *(second.parts or (second,))),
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
