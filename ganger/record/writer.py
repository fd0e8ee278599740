"""Writes what a recorder observes into the log, batch by batch.

One transaction has the events, the resourceVersions that they reach, and what the observer has learned. So
the next process goes on as this one would have, without reading the log. After any failure the observer is
ahead of the store, and is read from there again.
"""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.domain.errors import Forbidden, Unfoldable
from ganger.domain.events import ClusterObserved, Event, NotWatched, Payload
from ganger.domain.events import Keep as Keep
from ganger.domain.events.envelope import Writers
from ganger.domain.events.observed_events import FULL_SCOPE, ReadScope
from ganger.domain.events.upcasters import stated_scope
from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.state.state import State
from ganger.history.logged_gaps import read_gaps_split_by_kind
from ganger.interpreting.observing.journal import Journal, JournaledDict
from ganger.interpreting.observing.observed_writers import find_writers
from ganger.interpreting.observing.observer import ObjectName, Observation, Observer, deletion_observation
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.interpreting.workloads.read_scope import scope_of
from ganger.record.arrivals import Scope
from ganger.store.recorder_pages import RecorderResumeState
from ganger.worker.cluster import Cluster

OBSERVER_REVISION: Final = 12
"""Raise it if the same objects give other events than before. Each record is then listed again, once.

Otherwise the watches resume, and the log lacks a newly kept field until its object changes.
"""

Reconciler = Callable[[State], Callable[[Iterable[Payload]], Iterable[Payload]]]
"""Given the State before a batch, returns a function that maps observed events to those to log."""


class _RecorderState(NamedTuple):
    journal: Journal
    observer: Observer
    versions: JournaledDict[str, str]
    revisions: JournaledDict[str, int]
    """For each of `versions`, the OBSERVER_REVISION which wrote it."""


class RecordWriter:
    """The sole writer of a recorded cluster's log. Not thread-safe.

    `identity` is the UID of kube-system, and `minor` the Kubernetes minor version, stored in a new log. A
    scheduler also passes the `epoch` of its lease, a `reconciler`, and the `first_events` of a new log.

    Raises Forbidden if the log belongs to another cluster, or another recorder has taken it over. A call can
    be retried after any StoreError except StoreWentBack.
    """

    def __init__(
        self,
        cluster: Cluster,
        identity: str,
        keep: Keep = "scheduling",
        *,
        lacks: Sequence[str] = (),
        scope: ReadScope = FULL_SCOPE,
        minor: int = 0,
        epoch: int | None = None,
        reconciler: Reconciler = lambda _: iter,
        first_events: Sequence[Payload] = (),
    ) -> None:
        cluster.is_recording = True
        self._cluster = cluster
        self._keep = keep
        self._pages = RecorderResumeState(cluster.log.store, cluster.log.stream, epoch)
        self._reconciler = reconciler
        self._unlisted: set[ObjectName] = set()
        self._memory: _RecorderState | None = None
        first = ClusterObserved(
            cluster=identity,
            keep=keep,
            lacks=tuple(lacks),
            scope=scope,
            source="watch",
            minor=minor,
            minor_from="server" if minor else "none",
        )
        is_new = self._write_first_batch([first, *first_events])
        check_log_matches_recorder(cluster, identity, keep)
        written_at = self._pages.fence_earlier_recorders()
        self.written_at = None if is_new else written_at
        """When an earlier recorder last wrote, if only versions; None for a new log."""
        if cluster.lost_head is not None:
            self._record_gap_for_lost_events(cluster.lost_head.at)
            cluster.lost_head = None

    def resource_versions(self) -> dict[str, str]:
        """Return the last committed resourceVersion of each watch, by the name of the watch."""
        return {name: version for name, version in self._load_recorder_state().versions.items() if version}

    def needs_relist(self, name: str) -> bool:
        """Return whether the watch `name` was recorded under another `OBSERVER_REVISION`."""
        return self._load_recorder_state().revisions.get(name) != OBSERVER_REVISION

    def count_known_objects(self, api_group: str, kind: str, namespace: str | None) -> int:
        return len(set(self._known_object_names(api_group, kind, namespace)))

    def write(
        self,
        observations: Sequence[Observation],
        versions: Mapping[str, str],
        facts: Sequence[Payload] = (),
        *,
        listing: bool = False,
    ) -> list[Event]:
        """Commit the events `facts`, the changes in `observations` and the resourceVersions atomically.

        An empty version drops the stored one. An observation that cannot be applied is logged as
        NotUnderstood, and the rest is still written. Set `listing` in the middle of a list, where no snapshot
        is needed.
        """
        refused: dict[int, BaseException] = {}
        while True:
            memory, self._memory = self._load_recorder_state(), None
            now, observer = self._cluster.clock.now(), memory.observer
            payloads, starts = list(facts), []
            writers: dict[int, Writers] = {}
            reconciled = self._reconciler(self._cluster.state)
            for number, seen in enumerate(observations):
                starts.append(len(payloads))
                error = refused.get(number)
                observed = (
                    observer.observe(seen, now) if error is None else observer.report_unreadable(seen, error)
                )
                payloads += reconciled(observed)
                writers |= find_writers(seen, payloads, starts[-1], now)
            payloads += observer.log_lasting_conditions(now)
            payloads += self._unreadable_kinds_events(observer, facts)
            try:
                return self._commit(memory, payloads, writers, versions, now, listing=listing)
            except Unfoldable as fault:
                number = bisect_right(starts, fault.index) - 1
                if number < 0 or number in refused:
                    raise
                refused[number] = fault.__cause__ or fault

    def begin_list(self, api_group: str, kind: str, namespace: str | None = None) -> None:
        """Start a list of a kind, so that `end_list` can find deleted objects. Pass the items to `write`."""
        self._unlisted.update(self._known_object_names(api_group, kind, namespace))

    def end_list(
        self,
        api_group: str,
        kind: str,
        namespace: str | None,
        versions: Mapping[str, str],
        facts: Sequence[Payload] = (),
    ) -> list[Event]:
        """Finish a list of a kind: log the deletion of each known object that it did not contain."""
        gone = sorted(self._unlisted.intersection(self._known_object_names(api_group, kind, namespace)))
        try:
            return self.write(list(map(deletion_observation, gone)), versions, facts)
        except BaseException:
            self._unlisted.update(gone)  # for the next call
            raise

    def _unreadable_kinds_events(self, observer: Observer, facts: Sequence[Payload]) -> list[ClusterObserved]:
        """Return a ClusterObserved event, to follow `facts`, if the unreadable kinds have changed."""
        state = self._cluster.state
        unreadable = observer.unreadable_kinds()
        if state.observed is None or unreadable == scope_of(state).unreadable:
            return []
        newest = next((each for each in reversed(facts) if isinstance(each, ClusterObserved)), state.observed)
        scope = stated_scope(newest.scope, newest.lacks)
        return newest.scope_change_events(replace(scope, unreadable=unreadable))

    def _write_first_batch(self, first: Sequence[Payload]) -> bool:
        """Write `first` if the log is empty; return whether it was."""
        cluster = self._cluster
        if not cluster.log.head().position:
            with suppress(Unfoldable):  # another process was faster
                cluster.append_observed(
                    first, partial(self._pages.mark_stream_recorded, at=cluster.clock.now())
                )
                return True
        cluster.refresh()
        return False

    def _record_gap_for_lost_events(self, seen_at: int) -> None:
        """Log a watch gap after the store lost events, and persistently mark all kinds for a new list."""
        names = list(self.resource_versions())
        for name in names:
            self._load_recorder_state().revisions[name] = 0
        if self.written_at is None:  # the whole log is gone
            kinds, since, until = {NODE.plural, POD.plural}, seen_at, self._cluster.clock.now()
        else:  # the recorder ends this gap, like those that are open already
            unended = {
                gap.kinds[0] for _, gap in read_gaps_split_by_kind(self._cluster.log) if gap.until is None
            }
            kinds = {Scope.from_name(name).resource for name in names} - unended
            since, until = self.written_at, None
        gap = NotWatched(cause="store", kinds=tuple(sorted(kinds)), lost=True, since=since, until=until)
        self.write((), {}, [gap] if kinds else [])

    def _load_recorder_state(self) -> _RecorderState:
        if self._memory is None:
            journal = Journal(self._pages.read_pages())
            observer = Observer(
                journal,
                self._keep,
                on_seen=self._unlisted.discard,
                schedules=lambda: self._cluster.state.schedules,
                readers=lambda: readers_in(self._cluster.state),
            )
            self._memory = _RecorderState(
                journal,
                observer,
                journal.open_dict("versions", str, str),
                journal.open_dict("revisions", str, int),
            )
        return self._memory

    def _commit(
        self,
        memory: _RecorderState,
        payloads: Sequence[Payload],
        writers: Mapping[int, Writers],
        versions: Mapping[str, str],
        now: int,
        *,
        listing: bool,
    ) -> list[Event]:
        for name, version in versions.items():
            memory.versions[name], memory.revisions[name] = version, OBSERVER_REVISION
        body, complete = memory.journal.take_page_of_changes()
        add_page = partial(self._pages.add_page, body=body, complete=complete, at=now)
        events = self._cluster.append_observed(payloads, add_page, writers, listing=listing)
        self._pages.mark_last_page_committed()
        self._memory = memory
        return events

    def _known_object_names(self, api_group: str, kind: str, namespace: str | None) -> list[ObjectName]:
        prefix = "" if namespace is None else f"{namespace}/"
        keys = self._load_recorder_state().observer.known_keys(api_group, kind)
        return [(api_group, kind, key) for key in keys if key.startswith(prefix)]


def check_log_matches_recorder(cluster: Cluster, identity: str, keep: Keep) -> None:
    """Raise Forbidden unless the log was recorded from the cluster `identity` with the same `--keep`."""
    observed = cluster.state.observed
    if observed is None:
        problem = "is a simulated cluster"
    elif observed.cluster != identity:
        there, here = observed.cluster or "unknown", identity or "unknown"
        problem = f"is a record of another cluster (the uid of kube-system is {there} there, {here} here)"
    elif observed.keep != keep:
        problem = f"is recorded with --keep {observed.keep}, not --keep {keep}"
    else:
        return
    raise Forbidden(f"cluster {cluster.log.stream!r} {problem}: choose another name with --cluster")
