"""The cluster of `ganger.open`: a file, a store or a running cluster, which stays open between questions."""

import weakref
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Self

from ganger.domain.errors import NotFound
from ganger.domain.events import Event
from ganger.domain.state.snapshots.codec import copy_state
from ganger.domain.state.state import State
from ganger.library.arguments import When, silence_cli_output, to_moment_argument
from ganger.library.cluster_questions import ClusterQuestions
from ganger.library.event_reader import EventReader
from ganger.library.habits import EventList, NotASequence
from ganger.questions.errors import CannotDo
from ganger.questions.moments import parse_moment_option
from ganger.questions.named_objects import Purpose, resolve_name
from ganger.questions.settings import Settings
from ganger.questions.source import CachedSource, open_source
from ganger.questions.targets import NameQuery, scope_cluster_read_to_target
from ganger.sources.api_server.opening import needs_kind_discovery
from ganger.worker.cluster_view import ClusterView


class OpenedCluster(ClusterQuestions, NotASequence):
    """A cluster from `ganger.open`. It is closed by `with`, by `close`, or when it is no longer used."""

    def __init__(self, settings: Settings, namespace: str) -> None:
        self._settings = settings
        self._namespace = namespace
        self._source = CachedSource(settings, open_source)
        self._source.open()
        self._finalizer = weakref.finalize(self, self._source.close)
        self.notes: tuple[str, ...] = tuple(self._source.notes)
        """What the command would print to standard error for the last question, such as what was not read."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the source, and remove its temporary files. The answers stay usable."""
        self._finalizer()

    @property
    def events(self) -> list[Event]:
        """Read the events that the log still has, oldest first. `events_after` needs less memory."""
        with self._open_quietly() as cluster:
            return EventList(cluster.read_all_events())

    @property
    def state(self) -> State:
        """Return a copy of the newest State, so that `fold` on it changes no answer."""
        with self._open_quietly() as cluster:
            return copy_state(cluster.state)

    @property
    def start(self) -> int:
        """The position after which the log begins: 0, unless it was pruned or is a part of a log."""
        with self._open_quietly() as cluster:
            return cluster.log.position_before_start()

    def state_at(self, moment: When) -> State:
        """Return the State at a position, a time or an age. `state_at(cluster.start)` is the oldest one."""
        with self._open_quietly() as cluster:
            if not isinstance(moment, int):
                resolved = parse_moment_option(cluster, to_moment_argument(moment, "moment"), "moment")
                moment = cluster.position if resolved is None else resolved.position
            return cluster.state_at(moment)

    def events_after(self, place: int | str) -> EventReader:
        """Iterate over the events after a position, or after the `cursor` of an earlier iterator.

        Raises GangerError if some of them were pruned. A cursor also raises if the store went back behind it.
        """
        return EventReader(self._open_quietly, place)

    @contextmanager
    def _open_quietly(self) -> Iterator[ClusterView]:
        with silence_cli_output(), self._open_for_question() as cluster:
            yield cluster

    @contextmanager
    def _open_for_question(self) -> Iterator[ClusterView]:
        if not self._finalizer.alive:
            raise CannotDo("the cluster is closed: call ganger.open again")
        with self._source.locked_backend(self._settings) as (cluster, _):
            if self._source.is_store:
                cluster.refresh()
            yield cluster

    def _keep_notes(self, notes: Iterable[str]) -> None:
        self.notes = tuple(dict.fromkeys((*self._source.notes, *notes)))

    def _prepare_for_name(self, target: NameQuery) -> NameQuery:
        """Have a saved or running cluster read again if the name has a new kind or namespace."""
        before = self._settings.observed
        if before is None:
            return target
        place = before.namespace if before.files else target.namespace
        with silence_cli_output():
            words, observed = scope_cluster_read_to_target(target.words, replace(before, namespace=place))
        kind = observed.kind if needs_kind_discovery(observed.kind) else before.kind
        if before.files and kind != before.kind and self._is_in_namespace(target, kind):
            return target
        self._settings = replace(self._settings, observed=replace(observed, kind=kind))
        return target._replace(words=words)

    def _is_in_namespace(self, target: NameQuery, word: str) -> bool:
        """Return True if `word` is the namespace of the named job, so that no file needs a second read."""
        with self._open_quietly() as cluster:
            try:
                return resolve_name(cluster, target, Purpose.WHY).ref.namespace == word
            except NotFound:
                return False
