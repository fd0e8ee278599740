"""Discovers the kinds that a cluster serves, and their versions.

Servers since 1.26 return all at once. Older ones, and some proxies, are asked for each group that counts.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from http import HTTPStatus
from typing import Final

import msgspec

from ganger.domain.kube.kinds import Kind
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.user_job_kinds import describe_kind_mismatch
from ganger.sources.api_server.client import MAX_SILENCE_S, ApiClient
from ganger.sources.api_server.errors import RequestRefused

_ACCEPT: Final = ",".join(
    [
        "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList",
        "application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList",
        "application/json",
    ]
)


class _ResponseKind(msgspec.Struct, frozen=True):
    kind: str = ""


class _Resource(msgspec.Struct, frozen=True, rename="camel"):
    resource: str
    response_kind: _ResponseKind = _ResponseKind()
    scope: str = ""
    verbs: list[str] | None = None
    short_names: list[str] | None = None


class _Version(msgspec.Struct, frozen=True):
    version: str
    resources: list[_Resource] | None = None


class _GroupName(msgspec.Struct, frozen=True):
    name: str = ""


class _Group(msgspec.Struct, frozen=True):
    metadata: _GroupName = _GroupName()
    versions: list[_Version] | None = None


class _LegacyVersion(msgspec.Struct, frozen=True):
    version: str


class _LegacyGroup(msgspec.Struct, frozen=True):
    name: str
    versions: list[_LegacyVersion] | None = None


class _Root(msgspec.Struct, frozen=True):
    """The response of /api or /apis: an APIGroupDiscoveryList, an APIGroupList or APIVersions."""

    groups: list[_LegacyGroup] | None = None
    items: list[_Group] | None = None
    versions: list[str] | None = None


class _LegacyResource(msgspec.Struct, frozen=True, rename="camel"):
    kind: str
    name: str
    namespaced: bool = False
    short_names: list[str] | None = None
    verbs: list[str] | None = None


class _LegacyResources(msgspec.Struct, frozen=True):
    """An APIResourceList."""

    resources: list[_LegacyResource] | None = None


def served_kinds(client: ApiClient, groups: Collection[str] | None) -> list[Kind]:
    """Discover the listable kinds of the API `groups` (None: all), with versions in the server's order.

    Raises as `ApiClient.get`.
    """
    kinds: dict[tuple[str, str], Kind] = {}
    for path in ("/api", "/apis"):
        for group, version, resource in _iter_group_version_resources(client, path, groups):
            if "list" not in (resource.verbs or ()):
                continue
            name = resource.response_kind.kind
            known = kinds.get((group, name))
            kinds[group, name] = Kind(
                name=name,
                group=group,
                versions=(*(known.versions if known else ()), version),
                plural=resource.resource,
                short=tuple(resource.short_names or ()),
                namespaced=resource.scope == "Namespaced",
            )
    return list(kinds.values())


def _iter_group_version_resources(
    client: ApiClient, path: str, groups: Collection[str] | None
) -> Iterator[tuple[str, str, _Resource]]:
    root = client.decode_body(client.get(path, accept=_ACCEPT, patience_s=MAX_SILENCE_S).body, _Root, path)
    if root.items is not None:
        for group in root.items:
            if groups is None or group.metadata.name in groups:
                for version in group.versions or ():
                    for each in version.resources or ():
                        yield group.metadata.name, version.version, each
        return
    served = [("", version) for version in root.versions or ()]
    served += [(group.name, each.version) for group in root.groups or () for each in group.versions or ()]
    for name, version_name in served:
        if groups is None or name in groups:
            for each in _discover_legacy_resources(
                client, f"{path}/{name}/{version_name}".replace("//", "/")
            ):
                yield name, version_name, each


def _discover_legacy_resources(client: ApiClient, path: str) -> Iterator[_Resource]:
    """Yield the resources of one API group version; nothing if it responds with 404 or 503."""
    try:
        listed = client.get_and_decode(path, _LegacyResources, patience_s=MAX_SILENCE_S).resources or []
    except RequestRefused as error:
        if error.code in (HTTPStatus.NOT_FOUND, HTTPStatus.SERVICE_UNAVAILABLE):
            return
        raise
    for each in listed:
        if "/" not in each.name:  # `pods/status` is no kind of its own
            scope = "Namespaced" if each.namespaced else "Cluster"
            yield _Resource(each.name, _ResponseKind(each.kind), scope, each.verbs, each.short_names)


def unused_job_kind_hints(
    client: ApiClient, declarations: Sequence[JobKind], read: Iterable[Kind]
) -> list[str]:
    """Return a hint for each user-declared job kind that is not read, but resembles a served kind."""
    known = {kind.qualified_name for kind in read}
    unused = [each for each in declarations if each.declared_kind.qualified_name not in known]
    served = served_kinds(client, None) if unused else ()
    return [text for each in unused for kind in served if (text := describe_kind_mismatch(each, kind))]
