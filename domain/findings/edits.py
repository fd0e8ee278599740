"""Edits: what a user can do to the objects of a cluster. A remedy is tested by making its edits on a copy.

A kind that is only read is named with its API group, as in `Job.batch`.
"""

from collections.abc import Callable
from typing import Any, TypeAlias

import msgspec

Manifest: TypeAlias = dict[str, Any]

Rewrite: TypeAlias = Callable[[Manifest], object]
"""Changes a manifest in place. Other changes may have been made to it before."""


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
