"""What commands get of objects, from the store or from a server."""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from ganger.domain.kube.kinds import Kind

Shown = dict[str, Any]
"""An object as Kubernetes shows it."""


class RequestResult(msgspec.Struct, frozen=True):
    """The change of one object by a request: `created`, `configured`, `unchanged`, `deleted` or
    `terminating`."""

    kind: Kind
    name: str
    change: str
    warnings: Sequence[str] = ()


def labels_of(shown: Mapping[str, Any]) -> Mapping[str, str]:
    """The labels of an object."""
    return shown["metadata"].get("labels") or {}
