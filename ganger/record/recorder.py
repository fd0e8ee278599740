"""The loop of a recorder: takes what has arrived, and commits it with the versions that it reaches.

The versions are in the same transaction as the events. So a recorder can be killed at any moment, and the
next one goes on where the log ends. While the store is away, the loop waits, and so do the readers.
"""

import logging
import time
from collections.abc import Callable, Container, Iterable, Sequence
from contextlib import closing
from functools import partial
from http import HTTPStatus
from threading import Event as Flag
from typing import Final

from msgspec.structs import replace

from ganger.domain.errors import GangerError
from ganger.domain.events import (
    Event,
    GapCause,
    KindListed,
    NotUnderstood,
    NotWatched,
    ObjectGone,
    Payload,
)
from ganger.domain.events.observed_events import FULL_SCOPE, ReadScope
from ganger.domain.kube.kinds import POD, SCHEDULING
from ganger.domain.kube.times import SECOND
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.history.logged_gaps import read_gaps_split_by_kind
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.needed_kinds import (
    DECLARED,
    is_read_only_kind,
    listed_kind_name,
    optional_resources,
)
from ganger.interpreting.workloads.read_scope import SOME_NAMESPACES, scope_of
from ganger.interpreting.workloads.user_job_kinds import job_kind_events, logged_job_kinds
from ganger.record.advising import RecorderAdvice, affects_scheduling
from ganger.record.arrivals import (
    Arrival,
    Changed,
    ListBegan,
    ListEnded,
    ListPart,
    Scope,
    WatchBegan,
    WatchBroke,
)
from ganger.record.autoscaler_follower import AutoscalerFollower
from ganger.record.change_sorter import SCHEDULER_BURST_S, TICK_S, ChangeSorter
from ganger.record.clock_check import ClockCheck
from ganger.record.dependencies import DependencyReader
from ganger.record.gaps import MIN_GAP_US, SETTLE_US, GapTracker
from ganger.record.handover import (
    SchedulerHook,
    require_no_scheduler,
    role_change_events,
    warn_of_dropped_flags,
)
from ganger.record.obstacles import CATCHING_UP, Obstacle, obstacle_from_error
from ganger.record.progress import RecorderProgress
from ganger.record.reflector import describe_missing_rbac_rule
from ganger.record.reflectors import DISCOVER_EVERY_S, Reflectors, discover_collections
from ganger.record.writer import Keep, RecordWriter
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.discovery import unused_job_kind_hints
from ganger.sources.api_server.errors import RequestRefused
from ganger.sources.api_server.identity import fetch_cluster_uid, fetch_minor_version
from ganger.sources.api_server.lists import Collection
from ganger.sources.api_server.watches import fetch_resource_version
from ganger.sources.http_client.bursts import PAUSE_S
from ganger.store.errors import (
    ClockWrong,
    StoreError,
    StoreFull,
    StoreLocked,
    StoreReadOnly,
    StoreUnavailable,
)
from ganger.worker.cluster import Cluster

HEARTBEAT_US: Final = 10 * SECOND
"""The longest time between two commits, so that the next recorder knows when its gap began."""
PAUSED_US: Final = 10 * SECOND
"""A turn of the loop that takes so long is a gap: the machine has slept, for example."""
BUSY_ARRIVALS: Final = 20
BUSY_TICK_S: Final = 0.1
"""The time for which a turn collects after a busy one: a commit costs as much as its arrivals do."""
RETRY_S: Final = 0.5

_STORE_OUTAGES: Final = (StoreFull, StoreLocked, StoreReadOnly, StoreUnavailable)
OUTAGES: Final = (ClockWrong, *_STORE_OUTAGES)

log = logging.getLogger("ganger.recorder")


class OtherNamespaces(GangerError):
    """Raised when a recording is resumed with other namespaces than it began with.

    The record would otherwise keep objects of namespaces that are no longer watched.
    """


class Recorder:
    """Watches a Kubernetes cluster through `client`, and writes its changes to the log of `cluster`.

    An empty `namespaces` means all. Resources in `left_out` are not watched; `lacks` and `read_scope` then
    say what is missing. `declarations` are custom job kinds to watch too (None: those that the log declares).

    With a scheduler's `hook`, each iteration runs the hook instead of computing advice. A wrong clock then
    raises ClockWrong, so that another replica can take over.

    Raises ClusterError if Pods cannot be listed, and another GangerError if the log belongs to another
    cluster or other namespaces. Without `declarations` or `gpu_resources`, those of the log stay.
    """

    def __init__(
        self,
        cluster: Cluster,
        client: ApiClient,
        *,
        namespaces: Sequence[str] = (),
        left_out: Container[str] = (),
        lacks: Sequence[str] = (),
        read_scope: ReadScope = FULL_SCOPE,
        keep: Keep = "scheduling",
        declarations: Sequence[JobKind] | None = None,
        gpu_resources: tuple[str, ...] | None = None,
        hook: SchedulerHook | None = None,
        progress: RecorderProgress | None = None,
        clock_check: ClockCheck | None = None,
    ) -> None:
        self.progress = progress or RecorderProgress()
        self._hook, self._cluster, self._now = hook, cluster, cluster.clock.now
        self._gpu_resources = gpu_resources
        self._autoscaler = AutoscalerFollower(client, cluster.state)
        declarations = logged_job_kinds(cluster.state) if declarations is None else declarations
        discover = partial(discover_collections, client, namespaces, left_out, declarations)
        self._collections = discover()
        _require_pod_list_access(client, self._collections)
        identity, minor = fetch_cluster_uid(client), fetch_minor_version(client)
        self._clock_check = clock_check or ClockCheck(cluster, client.server_time)
        if namespaces and not read_scope.namespaces:
            lacks = [*lacks, SOME_NAMESPACES]
            read_scope = replace(read_scope, some_namespaces=True)
        self._writer = self._create_log_writer(identity, keep, lacks, read_scope, minor)
        versions = self._log_job_kinds_and_get_versions(client, declarations)
        _require_same_namespaces(
            [scope.namespace for scope in versions if scope.kind == POD.name], namespaces
        )
        with self.progress.locked_stats() as figures:
            for scope in versions:
                figures.adjust_object_count(
                    scope, self._writer.count_known_objects(scope.api_group, scope.kind, scope.namespace)
                )
        optional = optional_resources([each.kind for each in self._collections])
        self._unread = NeverListedScopes(cluster.state.listed, optional)
        scopes = map(Scope.of, self._collections)
        self._resources = {scope.resource for scope in scopes if scope not in self._unread}
        self._gaps = GapTracker()
        if self._writer.written_at is not None:
            unended = [gap for _, gap in read_gaps_split_by_kind(cluster.log) if gap.until is None]
            self._gaps.restore_after_restart(
                self._resources, unended, min(self._writer.written_at, self._now())
            )
        versions |= {scope: "" for scope in versions if self._needs_relist(scope)}
        unlisted = {scope for scope in map(Scope.of, self._collections) if not versions.get(scope)}
        self._unlisted = set(unlisted)
        decided_on = filter(affects_scheduling, map(Scope.of, self._collections))
        self._awaited = frozenset(() if hook is None else decided_on)
        self._advice = RecorderAdvice(cluster, self._gaps, unlisted | self._awaited)
        self._sorter = ChangeSorter(hurries_pods=hook is not None)
        self._reflectors = Reflectors(
            client,
            discover,
            self._sorter.put,
            identity=identity,
            now=self._now,
            versions=versions,
            awaited=self._awaited,
            burst_s=PAUSE_S if hook is None else SCHEDULER_BURST_S,
        )
        self._dependencies = DependencyReader(
            client.clone(), self._reflectors.watched_kind, lambda: cluster.state.schedules
        )
        self._reflectors.minor = minor
        self._tick_s = TICK_S
        self._stopped = Flag()
        self._seen: list[Observation] = []
        self._has_list_part = False
        self._versions: dict[Scope, str] = {}
        self._facts: list[Payload] = []
        self._problems: set[str] = set()
        self._committed_at = self._awake_at = self._now()
        self._caught_up_at = 0

    def run(self, discover_every_s: float = DISCOVER_EVERY_S) -> None:
        """Record until `stop` is called. Raises ClusterReplaced, and permanent errors of the store."""
        if self._hook is not None:
            warn_of_dropped_flags(self._cluster.state, self._hook.role)
        if facts := role_change_events(self._cluster.state, None if self._hook is None else self._hook.role):
            self._facts += facts
            self._versions = dict.fromkeys(self._awaited, "")  # or a successor would not list them
            self._commit_buffered_changes()
        observed = self._cluster.state.observed
        if (
            observed is not None
            and self._gpu_resources is not None
            and observed.gpu_resources != self._gpu_resources
        ):
            for name in observed.gpu_resources:
                if name not in self._gpu_resources:
                    log.warning("%s no longer counts as a GPU, since --gpu-resource does not name it", name)
            self.commit_events([replace(observed, gpu_resources=self._gpu_resources)])
        self._reflectors.start(self._collections, discover_every_s)
        if self._hook is not None:
            self._reflectors.start_thread("dependencies", self._read_for_new_pods)
        try:
            with self._autoscaler.running(discover_every_s):
                while not self._stopped.is_set() and self._reflectors.failure is None:
                    self._run_loop_turn()
        finally:
            self._sorter.close()
            self._dependencies.abort()
            self._reflectors.stop()
            self._stopped.set()
        self._run_loop_turn()
        self._facts += self._gaps.gap_events_at_shutdown(self._resources, self._now())
        self._commit_buffered_changes()
        if self._reflectors.failure is not None:
            raise self._reflectors.failure

    def stop(self) -> None:
        """Make `run` write the pending changes and return. Thread-safe."""
        self._stopped.set()

    def has_listed_all_kinds(self) -> bool:
        """Return whether the initial list of every kind is logged or has failed. Thread-safe."""
        return not self._unlisted

    def wake(self) -> None:
        """Start the next iteration of the recorder's loop now. Thread-safe."""
        self._sorter.wake()

    def commit_events(self, facts: Sequence[Payload]) -> None:
        """Commit events as one batch, retrying during a store outage. Call only from the thread of `run`."""
        self._commit_with_retry(lambda: self._writer.write((), {}, facts))

    def _create_log_writer(
        self, identity: str, keep: Keep, lacks: Sequence[str], scope: ReadScope, minor: int
    ) -> RecordWriter:
        writer = partial(RecordWriter, self._cluster, identity, keep, lacks=lacks, scope=scope, minor=minor)
        if (hook := self._hook) is not None:
            return writer(epoch=hook.epoch, reconciler=hook.reconciler, first_events=hook.first_events)
        require_no_scheduler(self._cluster)
        return writer()

    def _log_job_kinds_and_get_versions(
        self, client: ApiClient, declarations: Sequence[JobKind]
    ) -> dict[Scope, str]:
        """Log the declared job kinds. Return the resourceVersions to resume from; empty for changed kinds."""
        for sentence in unused_job_kind_hints(
            client, declarations, (each.kind for each in self._collections)
        ):
            log.warning(sentence)
        state, writer = self._cluster.state, self._writer
        events = job_kind_events(state, declarations, drops_others=True)
        scopes = [Scope.from_name(name) for name in writer.resource_versions()]
        for gone in (each for each in events if isinstance(each, ObjectGone)):
            log.warning("%s are no longer declared, and are logged as deleted", gone.key)
            for scope in (each for each in scopes if each.resource == gone.key):
                writer.begin_list(scope.api_group, scope.kind, scope.namespace)
                writer.end_list(scope.api_group, scope.kind, scope.namespace, {scope.name: ""})
        if changed := {each.key for each in events}:
            writer.write((), {each.name: "" for each in scopes if each.resource in changed}, events)
        return {Scope.from_name(name): version for name, version in writer.resource_versions().items()}

    def _needs_relist(self, scope: Scope) -> bool:
        """Return whether `scope` must be listed again, because the rules for reading it have changed.

        That includes a scheduler that is new to this log, and a gang kind that has become a declared job
        kind.
        """
        hook = self._hook
        if (
            hook is not None
            and affects_scheduling(scope)
            and role_change_events(self._cluster.state, hook.role)
        ):
            return True
        shows_what_is_served = (scope.api_group, scope.kind) in DECLARED or scope.api_group == SCHEDULING
        return self._writer.needs_relist(scope.name) or (
            shows_what_is_served and bool(self._missing_kind_listed_events(scope))
        )

    def _missing_kind_listed_events(self, scope: Scope) -> list[KindListed]:
        """Return a KindListed event for `scope`, if the log needs one and lacks it."""
        kind, namespace = listed_kind_name(scope.api_group, scope.kind), scope.namespace or ""
        if kind is None or (kind, namespace) in self._cluster.state.listed:
            return []
        return [KindListed(kind=kind, namespace=namespace)]

    def _read_scope_events(self, scope: Scope, *, is_served: bool) -> list[Payload]:
        """Return a ClusterObserved event if a kind of job is no longer served, or is served again."""
        state = self._cluster.state
        if state.observed is None or f"{scope.kind}.{scope.api_group}" not in readers_in(state):
            return []
        before = scope_of(state)
        was_served = scope.resource not in before.incomplete
        if is_served == was_served or scope.resource in before.forbidden:
            return []
        incomplete = tuple(sorted({scope.resource}.symmetric_difference(before.incomplete)))
        return [replace(state.observed, scope=replace(before, incomplete=incomplete))]

    def _read_for_new_pods(self) -> None:
        with closing(self._dependencies):
            while self._sorter.read_for_new_pods(self._dependencies.read):
                pass

    def _run_loop_turn(self) -> None:
        arrivals, oldest = self._sorter.take(self._tick_s)
        self._tick_s = BUSY_TICK_S if len(arrivals) >= BUSY_ARRIVALS else TICK_S
        self._check_clock()
        self._record_gap_if_loop_stalled("paused", PAUSED_US)
        self._seen += self._autoscaler.take()
        for arrival in arrivals:
            if isinstance(arrival, Changed):
                self._versions[arrival.scope] = arrival.version
                if arrival.seen is not None:
                    self._seen.append(arrival.seen)
            else:
                self._advice.track_listed_scopes(arrival)
                self._apply_list_or_watch_status(arrival)
        self._facts += self._gaps.take_gap_events_to_log(self._now())
        if (observed := self._cluster.state.observed) is not None:
            self._facts += observed.version_change_events(ClusterVersion(self._reflectors.minor, "server"))
        if self._seen or self._versions or self._facts or self._now() - self._committed_at >= HEARTBEAT_US:
            self._commit_buffered_changes()
        if self._hook is None:
            self._commit_due_advice()
        else:
            self._run_scheduler_hook(self._hook, arrivals)
        self._update_stats(arrivals, oldest)
        self._warn_of_new_problems()

    def _apply_list_or_watch_status(
        self, arrival: ListBegan | ListPart | ListEnded | WatchBegan | WatchBroke
    ) -> None:
        scope = arrival.scope
        match arrival:
            case ListBegan():
                self._unread.mark_listed(scope)
                self._resources.add(scope.resource)
                # After half a list, a watch from the old version would undo what the list has reported.
                self._versions[scope] = ""
                self._commit_if_events_buffered()
                self._writer.begin_list(scope.api_group, scope.kind, scope.namespace)
            case ListPart():
                self._seen += arrival.seen
                self._has_list_part = True
            case ListEnded():
                self._end_list(scope, arrival.version)
            case WatchBegan():
                self._gaps.end_gap_of_scope(scope, arrival.at, has_caught_up=arrival.has_caught_up)
            case WatchBroke() if scope in self._unread:
                self._unread.record_watch_failure(arrival)
            case WatchBroke():
                self._resources.add(scope.resource)
                self._gaps.open_or_extend_gap(arrival)
        if isinstance(arrival, ListEnded) or (isinstance(arrival, WatchBroke) and arrival.problem):
            self._unlisted.discard(scope)

    def _end_list(self, scope: Scope, version: str) -> None:
        self._commit_if_events_buffered()
        self._versions.pop(scope, None)
        # In the transaction of the version: a recorder which resumes there does not list again.
        facts = self._read_scope_events(scope, is_served=bool(version))
        if version:
            facts += self._missing_kind_listed_events(scope)
        versions = {scope.name: version}
        self._commit_with_retry(
            lambda: self._writer.end_list(scope.api_group, scope.kind, scope.namespace, versions, facts)
        )
        if version:
            self._gaps.mark_gap_relisted(scope, self._now())
        else:
            self._gaps.end_gap_of_scope(scope, self._now())
            self._resources.discard(scope.resource)

    def _commit_if_events_buffered(self) -> None:
        """Commit unless only resourceVersions are buffered, so that an empty list needs one commit."""
        if self._seen or self._facts:
            self._commit_buffered_changes()

    def _commit_buffered_changes(self) -> None:
        seen, facts = self._seen, self._facts
        versions = {scope.name: version for scope, version in self._versions.items()}
        self._seen, self._versions, self._facts = [], {}, []
        listing, self._has_list_part = self._has_list_part, False
        self._commit_with_retry(lambda: self._writer.write(seen, versions, facts, listing=listing))

    def _commit_due_advice(self) -> None:
        if advice := self._advice.compute_advice_if_current():
            self.commit_events(advice)
            with self.progress.locked_stats() as figures:
                figures.agreements.update(each.agreement for each in advice)

    def _run_scheduler_hook(self, hook: SchedulerHook, arrivals: Sequence[Arrival]) -> None:
        hook.on_arrivals(arrivals)
        if self._stopped.is_set():
            return
        try:
            outcome = self._find_stale_log_obstacle() or hook.reconcile_once(self.commit_events)
        except self._retryable_errors as error:
            outcome = obstacle_from_error(error)
            self.commit_events(())  # waits for the store, and reads a decision whose answer was lost
        if isinstance(outcome, Obstacle):
            self.progress.obstacle = outcome
        else:
            self.progress.obstacle, self._tick_s = None, min(self._tick_s, outcome)

    def _find_stale_log_obstacle(self) -> Obstacle | None:
        """Return why the log is too old to act on; None if it is current."""
        return self._advice.find_stale_log_obstacle() or (
            CATCHING_UP if self._now() < self._caught_up_at else None
        )

    def _commit_with_retry(self, write: Callable[[], list[Event]]) -> None:
        position = self._cluster.position
        try:
            events = write()
        except self._retryable_errors as error:
            self.progress.obstacle = obstacle_from_error(error)
            log.warning("%s; the recorder is waiting for the store", error)
            events = self._retry_during_outage(lambda: self._events_committed_after(position) or write())
            log.warning("the store can be written again")
            self._record_gap_if_loop_stalled("store", MIN_GAP_US)
        self._committed_at = self._now()
        with self.progress.locked_stats() as figures:
            figures.events += len(events)
            figures.not_understood += sum(isinstance(event.payload, NotUnderstood) for event in events)

    def _events_committed_after(self, position: int) -> list[Event]:
        """Return the events after `position`, to detect a commit that succeeded but was not acknowledged.

        Writing the changes of such a commit again would log them twice.
        """
        self._writer.resource_versions()  # waits for the transaction of a lost connection
        self._cluster.refresh()
        return [self._cluster.event(each + 1) for each in range(position, self._cluster.position)]

    def _retry_during_outage(self, write: Callable[[], list[Event]]) -> list[Event]:
        """Repeat `write` until it succeeds. Raises the store's error if the recorder is stopped first."""
        began = time.monotonic()
        while True:
            is_last = self._stopped.wait(RETRY_S)
            try:
                return write()
            except self._retryable_errors:
                if is_last:
                    raise
            self._update_stats((), dict.fromkeys(self._resources, began))

    def _check_clock(self) -> None:
        """Warn of a wrong clock. A scheduler raises ClockWrong instead, and so gives up its lease."""
        if self._hook is None:
            self._clock_check.warn_when_wrong_or_fixed()
        elif problem := self._clock_check.describe_problem():
            raise ClockWrong(problem)

    @property
    def _retryable_errors(self) -> tuple[type[StoreError], ...]:
        return OUTAGES if self._hook is None else _STORE_OUTAGES

    def _record_gap_if_loop_stalled(self, cause: GapCause, shortest_us: int) -> None:
        """Record a watch gap for all kinds if the loop stalled for `shortest_us` or longer."""
        since, self._awake_at = self._awake_at, self._now()
        if self._awake_at - since >= shortest_us:
            kinds = tuple(sorted(self._resources))
            self._facts.append(NotWatched(cause=cause, kinds=kinds, since=since, until=self._awake_at))
            self._caught_up_at = self._awake_at + SETTLE_US

    def _update_stats(self, arrivals: Sequence[Arrival], oldest: dict[str, float]) -> None:
        now, steady = self._now(), time.monotonic()
        with self.progress.locked_stats() as figures:
            figures.counted_at = steady
            for arrival in arrivals:
                figures.count_arrival(arrival)
            for resource in figures.kinds.keys() - self._resources:
                del figures.kinds[resource]
            for resource in self._resources:
                kind, since = figures.kinds[resource], self._gaps.unwatched_since(resource)
                kind.watched = since is None
                kind.behind_s = max(steady - oldest.get(resource, steady), (now - (since or now)) / SECOND)

    def _warn_of_new_problems(self) -> None:
        problems = self._gaps.open_gap_error_messages() | self._unread.problem_messages()
        for problem in sorted(problems - self._problems):
            log.warning("%s; the recorder keeps trying", problem)
        if self._problems and not problems:
            log.warning("all kinds are watched again")
        self._problems = problems


def _require_pod_list_access(client: ApiClient, collections: Sequence[Collection]) -> None:
    for pods in (each for each in collections if each.kind.name == POD.name):
        try:
            fetch_resource_version(client, pods)
        except RequestRefused as error:
            if error.code != HTTPStatus.FORBIDDEN:
                raise
            hint = "; or record one namespace, with -n NAME" if pods.namespace is None else ""
            text = f"{client.who} refuses to list Pods: {describe_missing_rbac_rule(pods)}{hint}"
            raise RequestRefused(text, code=error.code) from error


def _require_same_namespaces(recorded: Sequence[str | None], wanted: Sequence[str]) -> None:
    if any(name not in wanted if wanted else name is not None for name in recorded):
        before = " ".join(f"-n {name}" for name in sorted(filter(None, recorded))) or "all namespaces"
        raise OtherNamespaces(
            f"this cluster was recorded with {before}: use the same namespaces, or begin a new record with "
            "`--cluster NAME`"
        )


# Kinds that a record can do without, and has never listed. A role of an earlier release forbids them.
#
# They have no gaps, since the log has nothing of them. An answer that needs one notes that it was not read.


class NeverListedScopes:
    """Tracks optional kinds that were never listed. Read-only kinds and those in `optional` qualify."""

    def __init__(self, listed: Iterable[tuple[str, str]], optional: Container[str]) -> None:
        self._listed = set(listed)
        self._optional = optional
        self._broken: dict[Scope, WatchBroke] = {}

    def __contains__(self, scope: Scope) -> bool:
        is_optional = scope.resource in self._optional or is_read_only_kind(scope.api_group, scope.kind)
        return is_optional and _kind_and_namespace_of(scope) not in self._listed

    def record_watch_failure(self, arrival: WatchBroke) -> None:
        self._broken[arrival.scope] = arrival

    def mark_listed(self, scope: Scope) -> None:
        self._listed.add(_kind_and_namespace_of(scope))
        self._broken.pop(scope, None)

    def problem_messages(self) -> set[str]:
        """Return messages on why optional kinds cannot be listed; empty until all have been tried."""
        broken = self._broken.values()
        if any(each.cause in ("listing", "undiscovered") for each in broken):
            return set()
        problems = {each.problem for each in broken if each.problem and each.cause != "forbidden"}
        if forbidden := sorted({each.scope.resource for each in broken if each.cause == "forbidden"}):
            rule = f"the role does not allow `list` and `watch` on {', '.join(forbidden)}"
            problems.add(f"some causes cannot be found, because {rule}")
        return problems


def _kind_and_namespace_of(scope: Scope) -> tuple[str, str]:
    return listed_kind_name(scope.api_group, scope.kind) or "", scope.namespace or ""
