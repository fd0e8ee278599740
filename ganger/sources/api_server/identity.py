"""Reads the uid that identifies a cluster, and its version of Kubernetes."""

from http import HTTPStatus

import msgspec

from ganger.interpreting.observing.version_inference import parse_minor_version
from ganger.sources.api_server.client import MAX_SILENCE_S, ApiClient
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


def fetch_minor_version(client: ApiClient) -> int:
    """Return the server's (emulated) Kubernetes minor version; 0 if /version gives 403 or 404."""
    try:
        version = client.get_and_decode("/version", _ServerVersion, patience_s=MAX_SILENCE_S)
    except RequestRefused as error:
        if error.code not in (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND):
            raise
        return 0
    return parse_minor_version(f"1.{version.emulation_minor}") or parse_minor_version(version.git_version)


def fetch_cluster_uid(client: ApiClient) -> str:
    """Return the uid of the kube-system namespace, which identifies the cluster; "" if unreadable.

    Uses `list` with a field selector, since the user may lack the right to `get` namespaces.
    """
    query = {"fieldSelector": "metadata.name=kube-system"}
    try:
        found = client.get_and_decode("/api/v1/namespaces", _Namespaces, query, patience_s=MAX_SILENCE_S)
    except RequestRefused as error:
        if error.code != HTTPStatus.FORBIDDEN:
            raise
        return ""
    return found.items[0].metadata.uid if found.items else ""
