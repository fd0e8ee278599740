"""Opens a running cluster as a source of observations, without a change to it."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from difflib import get_close_matches
from http import HTTPStatus
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from ganger.domain.events import KindListed
from ganger.domain.events.observed_events import ReadScope
from ganger.domain.kube.kinds import NODE, POD, Kind, find_kind
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.gang_systems.registry import adapter_for_kind, adapter_for_scheduler
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.jobs.owners import normalize_kind
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.needed_kinds import (
    CLAIM_RESOURCES,
    kinds_needed_for_moment,
    listed_kind_name,
    needed_api_groups,
    optional_resources,
)
from ganger.interpreting.workloads.read_kinds.autoscaler_status import AUTOSCALER_STATUS
from ganger.interpreting.workloads.read_kinds.field_selection import as_json
from ganger.interpreting.workloads.read_kinds.published_policy import LEASE, LEASES, POLICY
from ganger.interpreting.workloads.read_scope import ASK_A_SERVER, describe_forbidden_kinds, scope_of_rights
from ganger.interpreting.workloads.undeclared_kinds import (
    is_secret_or_config_map,
    matches_kind_word,
    owners_of,
    undeclared_job_kind,
)
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.discovery import served_kinds, unused_job_kind_hints
from ganger.sources.api_server.errors import ClusterError, RequestRefused
from ganger.sources.api_server.identity import fetch_cluster_uid, fetch_minor_version
from ganger.sources.api_server.kubeconfig import (
    DEFAULT_NAMESPACE,
    ClusterAccess,
    ClusterEntry,
    UserEntry,
    apply_overrides,
    kubeconfig_files,
    load_context,
)
from ganger.sources.api_server.lists import (
    Collection,
    Page,
    fetch_page,
    list_all_objects,
)
from ganger.sources.api_server.overrides import NO_OVERRIDES, Overrides
from ganger.sources.reading.observation_source import ObservationSource, ReadTally, TimedObservation

SOURCE: Final = "api"
"""The kind of source in ClusterObserved."""

_WITH_READERS: Final = frozenset(map(normalize_kind, READER_OF))
_SERVICE_ACCOUNT: Final = Path("/var/run/secrets/kubernetes.io/serviceaccount")


def resolve_cluster_access(
    context: str | None = None,
    kubeconfig: Path | None = None,
    environment: Mapping[str, str] = os.environ,
    *,
    overrides: Overrides = NO_OVERRIDES,
) -> ClusterAccess:
    """Find the cluster's address and credentials as kubectl does. No request is sent yet.

    That is `context` of the kubeconfig, or its current one; within a cluster without a kubeconfig, the
    service account of this Pod. Raises BadKubeconfig, NoKubeconfig.
    """
    files = kubeconfig_files(kubeconfig, environment)
    if not files and context is None and not overrides.cluster and not overrides.user:
        inside = in_cluster_access(environment)
        if inside is not None:
            return apply_overrides(inside, overrides)
    return apply_overrides(load_context(files, context, overrides), overrides)


def discover_needed_kinds(access: ClusterAccess, declarations: Sequence[JobKind] = ()) -> list[Kind]:
    """Return the kinds that ganger reads and that the cluster serves. Raises ClusterError."""
    with closing(ApiClient(access)) as client:
        return kinds_needed_for_moment(served_kinds(client, needed_api_groups(declarations)), declarations)


def needs_kind_discovery(word: str) -> bool:
    """Whether a kind name typed by the user is unknown to ganger, so API discovery must resolve it."""
    return bool(word) and find_kind(word) is None and normalize_kind(word) not in _WITH_READERS


def expand_kind_name(access: ClusterAccess, kind_word: str) -> str | None:
    """Resolve a short name or irregular plural to `kind.group` by API discovery; None for no kind.

    If several kinds match, the server's first wins, as in kubectl. Raises ClusterError.
    """
    word, _, group = kind_word.lower().partition(".")
    with closing(ApiClient(access)) as client:
        served = [kind for kind in served_kinds(client, None) if group in ("", kind.group)]
    if any(matches_kind_word(kind_word, kind.group, kind.name) for kind in served):
        return kind_word
    meant = (kind for kind in served if word in (kind.plural, *kind.short))
    return next((kind.qualified_name.lower() for kind in meant), None)


@contextmanager
def open_live_cluster_source(
    context: str | None = None,
    kubeconfig: Path | None = None,
    *,
    namespace: str | None = None,
    overrides: Overrides = NO_OVERRIDES,
    tally: ReadTally | None = None,
    kind_word: str = "",
    with_owners: bool = False,
    also: Sequence[str] = (),
) -> Iterator[ObservationSource]:
    """List the scheduling-related objects of a running cluster, and yield them as an ObservationSource.

    `context` and `kubeconfig` are as for kubectl. Kinds are listed in all namespaces; if that is forbidden,
    only in `namespace` or the context's namespace. The source's `lacks` names the unreadable kinds and the
    RBAC rules that they need. `tally` counts the objects.

    `kind_word` is the kind in the user's question, which is listed too. If ganger has no reader for that
    kind, owners of unknown kinds are listed as well. For dumps, `with_owners` adds owners of any kind, and
    `also` names extra kinds.

    Raises ClusterError with the problem and its remedy, also while the source is read.
    """
    access = resolve_cluster_access(context, kubeconfig, overrides=overrides)
    with closing(ApiClient(access)) as client:
        namespace, tally = namespace or access.namespace, tally or ReadTally()
        groups = needed_api_groups(tally.declarations)
        served = served_kinds(client, None if needs_kind_discovery(kind_word) or with_owners else groups)
        needed = kinds_needed_for_moment(
            (kind for kind in served if kind.group in groups), tally.declarations
        )
        tally.notes += unused_job_kind_hints(client, tally.declarations, needed)
        known = {kind.resource for kind in needed}
        further = [
            kind for kind in served if not (kind.resource in known or is_secret_or_config_map(kind.name))
        ]
        others = [
            kind
            for kind in further
            if kind.namespaced and (with_owners or undeclared_job_kind(kind.group, kind.name))
        ]
        meant = [kind for kind in others if matches_kind_word(kind_word, kind.group, kind.name)]
        named = {kind for word in also for kind in _resolve_also_flag_kinds(word, served)}
        meant += [kind for kind in further if kind in named]
        begun, lacks, scope = _fetch_first_pages(client, [*meant, *needed], namespace)
        moments = _list_all_as_observations(client, begun, tally)
        if meant or with_owners:
            moments = _yield_then_fetch_owners(
                client, moments, [kind for kind in others if kind not in meant], tally
            )
        moments = yield_then_fetch_policy_leases(client, moments, tally)
        if any(kind.resource == AUTOSCALER_STATUS.kind.resource for kind in served):
            moments = _yield_then_fetch_autoscaler_status(client, moments, tally)
        listed = [
            KindListed(kind=name, namespace=place or "")
            for (kind, place), _ in begun
            if (name := listed_kind_name(kind.group, kind.name)) and name != NODE.name
        ]
        yield ObservationSource(
            SOURCE,
            moments,
            lacks,
            cluster=fetch_cluster_uid(client),
            listed=listed,
            scope=scope,
            minor=fetch_minor_version(client),
        )


def _resolve_also_flag_kinds(word: str, served: Sequence[Kind]) -> list[Kind]:
    """Return the kinds that an `--also` value names. Raises ClusterError for none, Secrets, ConfigMaps."""
    name, _, group = word.lower().partition(".")
    kinds = [kind for kind in served if matches_kind_word(word, kind.group, kind.name)] or [
        kind for kind in served if group in ("", kind.group) and name in (kind.plural, *kind.short)
    ]
    if any(is_secret_or_config_map(kind.name) for kind in kinds):
        raise ClusterError(f'--also: Invalid value: "{word}": Secrets and ConfigMaps cannot be added')
    if not kinds:
        names = {
            kind.name.lower(): kind.resource for kind in served if not is_secret_or_config_map(kind.name)
        }
        hint = "".join(f"; did you mean {names[each]}?" for each in get_close_matches(name, names, 1))
        raise ClusterError(f'--also: Invalid value: "{word}": the server has no such resource type{hint}')
    return kinds


def _fetch_first_pages(
    client: ApiClient, kinds: Sequence[Kind], namespace: str
) -> tuple[list[tuple[Collection, Page]], list[str], ReadScope]:
    """Return the first page of each kind, and what cannot be read: in sentences, and as a scope.

    Raises RequestRefused if nothing can be read.
    """
    begun: list[tuple[Collection, Page]] = []
    lacks: list[str] = []
    failed: list[str] = []
    forbidden: list[Kind] = []
    optional = optional_resources(kinds)
    for kind in kinds:
        try:
            page = _first_page_if_allowed(client, Collection(kind))
        except RequestRefused as error:
            if (
                adapter_for_kind(kind.group, kind.name) is None
                and kind.resource not in CLAIM_RESOURCES | optional
            ):
                raise
            lacks.append(f"{kind.resource} could not be read: {error}")  # a webhook of theirs may be down
            failed.append(kind.resource)
            continue
        if page is None:
            forbidden.append(kind)
        else:
            begun.append((Collection(kind), page))
    read_in: dict[Kind, str | None] = {}
    for kind in forbidden:
        # A server that has just started may forbid what it allows a moment later: so they are asked again.
        for place in (None, namespace) if kind.namespaced else (None,):
            page = _first_page_if_allowed(client, Collection(kind, place))
            if page is not None:
                begun.append((Collection(kind, place), page))
                read_in |= {} if place is None else {kind: place}
                break
        else:
            read_in[kind] = None
    lacks += describe_forbidden_kinds(read_in, optional)
    if not begun:
        advice = f"name your namespace with -n, or {ASK_A_SERVER}"
        text = f"{client.who} does not let this user read anything in namespace {namespace}: {advice}"
        raise RequestRefused(text, code=HTTPStatus.FORBIDDEN)
    scope = scope_of_rights(read_in, [namespace])
    return begun, lacks, scope.with_limits_of(ReadScope(incomplete=tuple(failed)))


def _first_page_if_allowed(client: ApiClient, collection: Collection) -> Page | None:
    try:
        return fetch_page(client, collection)
    except RequestRefused as error:
        if error.code != HTTPStatus.FORBIDDEN:
            raise
        return None


def _yield_then_fetch_owners(
    client: ApiClient, moments: Iterator[TimedObservation], others: Sequence[Kind], tally: ReadTally
) -> Iterator[TimedObservation]:
    """Yield the observations, then list the kinds in `others` that their owner references point to."""
    unread = {(kind.group, kind.name): kind for kind in others}
    done: set[Collection] = set()
    at = 0
    while True:
        wanted: dict[Collection, None] = {}
        for moment in moments:
            at = max(at, moment.at)
            yield replace(moment, at=at)
            for owner in owners_of(moment.seen.object):
                if owner.namespace and (kind := unread.get((owner.group, owner.kind))):
                    wanted[Collection(kind, owner.namespace)] = None
        begun = []
        for collection in (each for each in wanted if each not in done):
            try:
                begun.append((collection, fetch_page(client, collection)))
            except RequestRefused as error:
                where = f"{collection.kind.resource} in namespace {collection.namespace}"
                tally.notes.append(f"{where} own parts of jobs, and could not be read: {error}")
        if not begun:
            return
        done.update(wanted)
        moments = _list_all_as_observations(client, begun, tally)


def _yield_then_fetch_autoscaler_status(
    client: ApiClient, moments: Iterator[TimedObservation], tally: ReadTally
) -> Iterator[TimedObservation]:
    """Yield the observations, then the status of Cluster Autoscaler. The right to read it is optional."""
    at = 0
    for moment in moments:
        at = moment.at
        yield moment
    statuses = Collection(AUTOSCALER_STATUS.kind, tally.status_namespace)
    try:
        page = fetch_page(client, statuses)
    except RequestRefused as error:
        if error.code not in (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND):
            tally.notes.append(f"the status of Cluster Autoscaler could not be read: {error}")
        return
    for listed in list_all_objects(client, statuses, page):
        if tally.count_and_check_needed("", listed.seen.kind, listed.name):
            yield TimedObservation(max(at, listed.at), listed.seen, f"configmaps {listed.name}")


def _list_all_as_observations(
    client: ApiClient, begun: list[tuple[Collection, Page]], tally: ReadTally
) -> Iterator[TimedObservation]:
    at = 0
    for collection, first in begun:
        kind = collection.kind
        for listed in list_all_objects(client, collection, first):
            at = max(at, listed.at)
            tally.count_and_check_needed(kind.group, kind.name, listed.name, is_chosen=True)
            yield TimedObservation(at, listed.seen, f"{kind.resource} {listed.name}")


def in_cluster_access(
    environment: Mapping[str, str], folder: Path = _SERVICE_ACCOUNT
) -> ClusterAccess | None:
    """Return the API server's address and this Pod's service account token; None outside a cluster."""
    host, port = environment.get("KUBERNETES_SERVICE_HOST"), environment.get("KUBERNETES_SERVICE_PORT")
    token = folder / "token"
    if not host or not port or not token.exists():
        return None
    authority, namespace = folder / "ca.crt", folder / "namespace"
    return ClusterAccess(
        cluster=ClusterEntry(
            server=f"https://{f'[{host}]' if ':' in host else host}:{port}",
            certificate_authority=str(authority) if authority.exists() else None,
        ),
        name="in-cluster",
        namespace=(namespace.read_text().strip() if namespace.exists() else "") or DEFAULT_NAMESPACE,
        user=UserEntry(token_file=str(token)),
        user_name="service account of this Pod",
    )


# Reads the Leases on which `ganger schedule` may have published its policy.


_SCHEDULER_NAME: Final = re.compile(rb'"schedulerName":\s*"([a-z0-9][a-z0-9.-]*)"')
_MAX_LEASES: Final = 10


def yield_then_fetch_policy_leases(
    client: ApiClient, moments: Iterator[TimedObservation], tally: ReadTally
) -> Iterator[TimedObservation]:
    """Yield the observations, then the Leases in which their Pods' schedulers publish a ganger policy.

    Only unknown scheduler names are looked up. A missing or forbidden Lease is skipped silently, since the
    explanation for the job mentions it.
    """
    names, at = dict[str, None](), 0
    for moment in moments:
        at = moment.at
        yield moment
        if moment.seen.kind == POD.name and (found := _SCHEDULER_NAME.search(as_json(moment.seen.object))):
            names[found[1].decode()] = None
    unknown = [name for name in names if name != DEFAULT_SCHEDULER and adapter_for_scheduler(name) is None]
    for name in unknown[:_MAX_LEASES]:
        try:
            lease = client.get_and_decode(f"{LEASES}/{name}", msgspec.Raw)
        except RequestRefused as error:
            if error.code not in (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND):
                tally.notes.append(f"the Lease of the scheduler {name} could not be read: {error}")
            continue
        if POLICY.encode() in bytes(lease):
            seen = Observation("ADDED", LEASE.kind.group, LEASE.kind.name, lease, version=LEASE.kind.version)
            yield TimedObservation(at, seen, f"{LEASE.kind.resource} {name}")
