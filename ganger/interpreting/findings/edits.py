"""Edits: what a user can do to the objects of a cluster. A remedy is tested by making its edits on a copy.

A kind that is only read is named with its API group, as in `Job.batch`.
"""

from collections.abc import Callable
from typing import Any

import msgspec

Manifest = dict[str, Any]

Rewrite = Callable[[Manifest], object]
"""Changes a manifest in place. Other changes may have been made to it before."""


class PutObject(msgspec.Struct, frozen=True):
    """An edit that creates an object from a manifest, or replaces the existing one."""

    manifest: Manifest


class DeleteObject(msgspec.Struct, frozen=True):
    """An edit that deletes an object, as a user would."""

    kind: str
    key: str


class ChangeObject(msgspec.Struct, frozen=True):
    """An edit that modifies an object's manifest with a callback. Changing the name creates a new object."""

    kind: str
    key: str
    rewrite: Rewrite


class RecreateObjects(msgspec.Struct, frozen=True):
    """An edit that deletes Pods and related objects, and recreates them with modified manifests.

    `pods` are Pod keys. `others` are the (kind, key) of groups and claims, deleted after the Pods in reverse
    order. `rewrite` is applied to each manifest as its user submitted it.
    """

    pods: tuple[str, ...]
    others: tuple[tuple[str, str], ...]
    rewrite: Rewrite


class ShrinkPod(msgspec.Struct, frozen=True):
    """An edit that lowers a Pod's request to at most `quantity`. It stands for a rollout on the same node."""

    key: str
    resource: str
    quantity: str


class RestorePod(msgspec.Struct, frozen=True):
    """An edit that makes a running Pod like the Pod that a rollout has replaced. `node` moves it."""

    key: str
    rewrite: Rewrite
    node: str | None = None


class RewriteGroup(msgspec.Struct, frozen=True):
    """An edit that changes the group which stands for another system's gang, without admission."""

    kind: str
    key: str
    rewrite: Rewrite


class SubmitAgain(msgspec.Struct, frozen=True):
    """An edit that deletes a job, and submits it again with the other edits of the request.

    A change of a fixed Pod template implies this edit.
    """

    kind: str
    key: str


class Configure(msgspec.Struct, frozen=True):
    """An edit that replaces the scheduler's KubeSchedulerConfiguration."""

    document: Manifest


Edit = (
    PutObject
    | DeleteObject
    | ChangeObject
    | RecreateObjects
    | ShrinkPod
    | RestorePod
    | RewriteGroup
    | SubmitAgain
    | Configure
)
