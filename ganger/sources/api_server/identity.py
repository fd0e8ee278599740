"""By what clusters are told apart, and which version one has."""

from http import HTTPStatus

import msgspec

from ganger.domain.observing.version_inference import parse_minor_version
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.errors import RequestRefused


class _NamespaceMeta(msgspec.Struct, frozen=True):
    uid: str = ""


class _Namespace(msgspec.Struct, frozen=True):
    metadata: _NamespaceMeta


class _Namespaces(msgspec.Struct, frozen=True):
    items: list[_Namespace] | None = None


class _ServerVersion(msgspec.Struct, frozen=True, rename="camel"):
    emulation_minor: str = ""
    git_version: str = ""


def minor_of_cluster(client: ApiClient) -> int:
    """The minor version of Kubernetes that the API server has, or emulates; 0 if it refuses to say."""
    try:
        said = client.read("/version", _ServerVersion)
    except RequestRefused as error:
        if error.code not in (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND):
            raise
        return 0
    return parse_minor_version(f"1.{said.emulation_minor}") or parse_minor_version(said.git_version)


def uid_of_cluster(client: ApiClient) -> str:
    """The uid of the namespace kube-system, which is made once; empty if it cannot be read.

    It is listed by its name, since the right to `get` it may be missing.
    """
    try:
        found = client.read("/api/v1/namespaces", _Namespaces, {"fieldSelector": "metadata.name=kube-system"})
    except RequestRefused as error:
        if error.code != HTTPStatus.FORBIDDEN:
            raise
        return ""
    return found.items[0].metadata.uid if found.items else ""
