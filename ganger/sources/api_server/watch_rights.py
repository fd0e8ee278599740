"""Finds out which namespaces and resources of a cluster a user may list and watch."""

from collections.abc import Sequence
from contextlib import closing
from http import HTTPStatus
from typing import NamedTuple

from ganger.domain.events.observed_events import FULL_SCOPE, ReadScope
from ganger.domain.kube.kinds import POD, Kind
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.needed_kinds import needed_api_groups, needed_kinds, optional_resources
from ganger.interpreting.workloads.read_scope import describe_forbidden_kinds, scope_of_rights
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.discovery import served_kinds
from ganger.sources.api_server.errors import RequestRefused
from ganger.sources.api_server.lists import Collection
from ganger.sources.api_server.watches import fetch_resource_version, watch


class WatchRights(NamedTuple):
    """The namespaces that a user may watch (empty: all), the forbidden resources, and warnings on both."""

    namespaces: Sequence[str]
    forbidden: frozenset[str] = frozenset()
    lacks: tuple[str, ...] = ()
    scope: ReadScope = FULL_SCOPE


def probe_watch_rights(
    client: ApiClient, requested: Sequence[str], own_namespace: str, declarations: Sequence[JobKind] = ()
) -> WatchRights | None:
    """Return the namespaces and resources that the user may watch; None if even Pods are forbidden.

    Falls back to `own_namespace` if no namespace is requested and cluster-wide access is forbidden. Raises
    ClusterError.
    """
    if not _is_list_or_watch_forbidden(client, Collection(POD)):
        return WatchRights(requested)
    namespaces = requested or [own_namespace]
    if any(_is_list_or_watch_forbidden(client, Collection(POD, each)) for each in namespaces):
        return None
    kinds = needed_kinds(served_kinds(client, needed_api_groups(declarations)), declarations)
    read_in: dict[Kind, str | None] = {}
    for kind in kinds:
        places: Sequence[str | None] = namespaces if kind.namespaced else [None]
        if all(_is_list_or_watch_forbidden(client, Collection(kind, place)) for place in places):
            read_in[kind] = None
        elif kind.namespaced:
            read_in[kind] = " and ".join(namespaces)
    forbidden = frozenset(kind.resource for kind, place in read_in.items() if place is None)
    return WatchRights(
        namespaces,
        forbidden,
        tuple(describe_forbidden_kinds(read_in, optional_resources(kinds))),
        scope_of_rights(read_in, namespaces),
    )


def _is_list_or_watch_forbidden(client: ApiClient, collection: Collection) -> bool:
    """Whether a trial `list` or `watch` gets a 403. Other error statuses are left to the recorder."""
    try:
        version = fetch_resource_version(client, collection)
        with closing(client.clone()) as watching:
            watch(watching, collection, version, timeout_s=1)
    except RequestRefused as error:
        return error.code == HTTPStatus.FORBIDDEN
    return False
