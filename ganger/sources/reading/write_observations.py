"""Writes what is observed of a cluster into its log."""

import heapq
from bisect import bisect_left
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from itertools import chain, groupby, islice
from typing import Final

from msgspec.structs import replace

from ganger.domain.events import ClusterObserved, NotUnderstood, Payload
from ganger.domain.events.envelope import Writers
from ganger.domain.events.observed_events import FULL_SCOPE, ReadScope
from ganger.domain.kube.kinds import NODE
from ganger.domain.kube.times import parse_rfc3339
from ganger.domain.state.state import State
from ganger.interpreting.observing.observed_writers import find_writers
from ganger.interpreting.observing.observer import Observer
from ganger.interpreting.observing.version_inference import VersionInference
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.needed_kinds import kind_read_order
from ganger.interpreting.workloads.read_scope import scope_of
from ganger.interpreting.workloads.trimming.trimmed_objects import decode_without_nulls
from ganger.interpreting.workloads.user_job_kinds import job_kind_events
from ganger.sources.reading.merge_lists import check_any_pod_on_listed_node, merge_object_lists
from ganger.sources.reading.observation_source import ObservationSource, TimedObservation
from ganger.sources.saved.mapped_text import iter_releasing_mapped_pages
from ganger.store.errors import StreamNotEmpty
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
lazy from ganger.worker.listed_cluster import ListedCluster

BATCH_SIZE: Final = 1000
"""Observations of one moment that are written as one batch."""

_NAME_KEPT_IN_PODS: Final = 50
"""A Pod's name has at least so many characters of its Job's name, before the index and the suffix."""


def write_sources_to_log(
    cluster: Cluster | ListedCluster,
    clock: VirtualClock,
    sources: Sequence[ObservationSource],
    on_progress: Callable[[int], None] = lambda _: None,
    declarations: Sequence[JobKind] = (),
) -> list[NotUnderstood]:
    """Write the observations to an empty cluster log in time order; return the unreadable objects.

    All sources must describe the same cluster; saved lists are merged into one snapshot. `on_progress` gets
    the number of observations written. Raises StreamNotEmpty.
    """
    if cluster.state.position:
        raise StreamNotEmpty(cluster.log.stream, cluster.state.position)
    unread: list[NotUnderstood] = []
    has_changes = any(source.kind in ("audit", "watch") for source in sources)
    observer = Observer(readers=lambda: readers_in(cluster.state), is_snapshot=not has_changes)
    kinds = " and ".join(dict.fromkeys(source.kind for source in sources))
    lacks = tuple(dict.fromkeys(chain.from_iterable(source.lacks for source in sources)))
    scope = FULL_SCOPE.with_limits_of(*(source.scope for source in sources))
    uid = next((source.cluster for source in sources if source.cluster), "")
    moments = iter_releasing_mapped_pages(_merge_by_time(sources))
    done = 0
    first = list(islice(moments, BATCH_SIZE))
    clock.advance_to(first[0].at if first else clock.now())
    inference = VersionInference(max((source.minor for source in sources), default=0))
    minor, evidence = inference.infer_version(moment.seen for moment in first)
    observed = ClusterObserved(
        cluster=uid, source=kinds, lacks=lacks, scope=scope, minor=minor, minor_from=evidence
    )
    cluster.append_observed([observed, *job_kind_events(cluster.state, declarations)])
    for at, together in groupby(chain(first, moments), key=lambda moment: moment.at):
        clock.advance_to(max(at, clock.now()))
        while part := list(islice(together, BATCH_SIZE)):
            upgrade = observed.version_change_events(inference.infer_version(moment.seen for moment in part))
            observed = upgrade[0] if upgrade else observed
            payloads: list[Payload] = [*upgrade]
            writers: dict[int, Writers] = {}
            now = clock.now()
            for moment in part:
                start = len(payloads)
                payloads += observer.observe(moment.seen, now)
                if has_changes:
                    writers |= find_writers(moment.seen, payloads, start, now)
            payloads += observer.log_lasting_conditions(now)
            unread += [payload for payload in payloads if isinstance(payload, NotUnderstood)]
            if unread:
                limits = ReadScope(unreadable=observer.unreadable_kinds())
                rescoped = observed.scope_change_events(scope.with_limits_of(limits))
                observed = rescoped[0] if rescoped else observed
                payloads += rescoped
            if payloads:
                cluster.append_observed(payloads, writers=writers)
            on_progress(done := done + len(part))
    if not has_changes and (omitted := _namespaces_with_omitted_pods(cluster.state, sources)):
        scope = scope_of(cluster.state).with_limits_of(ReadScope(pods_omitted_in=omitted))
        cluster.append_observed(observed.scope_change_events(scope))
    if listed := [fact for source in sources for fact in source.listed]:
        cluster.append_observed(listed)
    return unread


def _namespaces_with_omitted_pods(state: State, sources: Sequence[ObservationSource]) -> tuple[str, ...]:
    """Return the namespaces of the Jobs that count more active Pods than there are Pods named like them."""
    active_pods = {key: count for source in sources for key, count in source.active_pods.items()}
    pods = sorted(state.pods) if active_pods else []
    namespaces = set()
    for key, active in active_pods.items():
        namespace, _, name = key.partition("/")
        prefix = f"{namespace}/{name[:_NAME_KEPT_IN_PODS]}"
        if bisect_left(pods, f"{prefix}~") - bisect_left(pods, prefix) < active:
            namespaces.add(namespace)
    return tuple(sorted(namespaces))


def _merge_by_time(sources: Sequence[ObservationSource]) -> Iterator[TimedObservation]:
    """Merge the sources' observations by time. In saved lists, PodGroups come before their Pods."""
    lists = [source for source in sources if source.kind == "objects"]
    if len(lists) < len(sources):
        changes = heapq.merge(
            *(source.moments for source in sources if source.kind != "objects"), key=lambda moment: moment.at
        )
        first = list(islice(changes, 1))
        begin = max((moment.at for moment in first), default=0)
        listed = [
            _backdate_node_to_creation(moment, begin)
            for source in lists
            for moment in iter_releasing_mapped_pages(source.moments)
        ]
        listed.sort(key=lambda moment: (moment.at, kind_read_order(moment.seen.api_group, moment.seen.kind)))
        return heapq.merge(listed, chain(first, changes), key=lambda moment: moment.at)
    moments = merge_object_lists(sources)
    if len(sources) > 1:
        check_any_pod_on_listed_node(iter_releasing_mapped_pages(moments))
    newest = max(moment.at for moment in moments)
    return (TimedObservation(newest, moment.seen, moment.place) for moment in moments)


def _backdate_node_to_creation(moment: TimedObservation, begin: int) -> TimedObservation:
    """Date a Node from a saved list at its creationTimestamp, but not before `begin`.

    This makes the Node exist in the past that a watch or audit log covers. Other kinds are unchanged.
    """
    if moment.seen.kind != NODE.name:
        return moment
    created = decode_without_nulls(moment.seen.object)["metadata"].get("creationTimestamp")
    with suppress(TypeError, ValueError):
        return replace(moment, at=max(begin, parse_rfc3339(created)))
    return moment
