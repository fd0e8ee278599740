"""The types in which commands get objects, from the store or from a server."""

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from ganger.domain.kube.kinds import Kind

ApiObject = dict[str, Any]
"""An object as the Kubernetes API returns it."""


class RequestResult(msgspec.Struct, frozen=True):
    """The result of a request for one object: created, configured, unchanged, deleted or terminating."""

    kind: Kind
    name: str
    change: str
    warnings: Sequence[str] = ()


def labels_of(shown: Mapping[str, Any]) -> Mapping[str, str]:
    return shown["metadata"].get("labels") or {}
