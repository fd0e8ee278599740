"""Resources: each is a kind in one API version, with its paths."""

from collections.abc import Iterator, Mapping
from typing import Any

from ganger.domain.kube.alpha_groups import alpha_versions_of, from_stored_version
from ganger.domain.kube.kinds import (
    DEVICE_TAINT_RULE,
    EVENT,
    EVENT_OF_GROUP,
    KINDS,
    NAMESPACE,
    NODE,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_DISRUPTION_BUDGET,
    RESOURCE_CLAIM,
    Kind,
)

_WITH_STATUS = (
    NODE,
    POD,
    POD_DISRUPTION_BUDGET,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    RESOURCE_CLAIM,
    DEVICE_TAINT_RULE,
)
_ALL_VERBS = ("create", "delete", "deletecollection", "get", "list", "patch", "update", "watch")
_READ_VERBS = ("get", "list")


class Resource:
    """A kind in one API version.

    `everywhere` is the path of the list of all namespaces, `collection` that of one namespace; they are the
    same for a cluster-wide kind. `verbs` are the Kubernetes verbs that it supports. `is_converted` is true
    for an alpha version, whose fields differ from the stored ones.
    """

    def __init__(self, kind: Kind, version: str, *, verbs: tuple[str, ...] = _ALL_VERBS) -> None:
        self.verbs = verbs
        self.kind = kind
        self.version = version
        self.api_version = f"{kind.group}/{version}" if kind.group else version
        self.root = f"/apis/{self.api_version}" if kind.group else f"/api/{version}"
        self.everywhere = f"{self.root}/{kind.plural}"
        self.collection = self.everywhere
        if kind.namespaced:
            self.collection = f"{self.root}/namespaces/{{namespace}}/{kind.plural}"
        self.item = f"{self.collection}/{{name}}"
        self.has_status = kind in _WITH_STATUS
        self.is_converted = version in kind.converted

    def from_stored(self, manifest: Mapping[str, Any]) -> dict[str, Any]:
        """Return an object of the cluster as this version shows it."""
        if self.is_converted:
            manifest = from_stored_version(self.kind, self.version, manifest)
        return self.with_type_meta(manifest)

    def with_type_meta(self, manifest: Mapping[str, Any]) -> dict[str, Any]:
        return {**manifest, "kind": self.kind.name, "apiVersion": self.api_version}


def served_versions_of(kind: Kind) -> tuple[str, ...]:
    """Return the versions in which `kind` has paths, the stored version first."""
    return (*kind.versions, *alpha_versions_of(kind))


def stored_resources() -> Iterator[Resource]:
    """All kinds of stored objects, in all their versions."""
    for kind in KINDS:
        verbs = tuple(verb for verb in _ALL_VERBS if kind is not NAMESPACE or verb != "deletecollection")
        for version in served_versions_of(kind):
            yield Resource(kind, version, verbs=verbs)


CORE_EVENTS = Resource(EVENT, EVENT.version, verbs=_READ_VERBS)
"""Kubernetes Events, which are computed from the log and cannot be written."""
GROUP_EVENTS = Resource(EVENT_OF_GROUP, EVENT_OF_GROUP.version, verbs=_READ_VERBS)
"""Kubernetes Events in the newer API, `events.k8s.io`."""


def stored_and_event_resources() -> Iterator[Resource]:
    yield from stored_resources()
    yield CORE_EVENTS
    yield GROUP_EVENTS
