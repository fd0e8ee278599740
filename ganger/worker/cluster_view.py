"""A cluster as the tools get it: its log, its States and its objects, and no way to change them.

`cluster.py` has the cluster that takes requests.
"""

import uuid
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any, ClassVar, Self

from ganger.domain.errors import Expired
from ganger.domain.events import Event
from ganger.domain.kube.kinds import Kind
from ganger.domain.state.budgets import BudgetCounts
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import MANIFESTS_AT_A_TIME
from ganger.store.errors import DamageFound
from ganger.store.log_reader import LogReader
from ganger.worker.clocks import Clock
from ganger.worker.folded_log import FoldedLog, open_caches
from ganger.worker.object_views import (
    BuiltInObject,
    Visible,
    as_api_object,
    manifest_in,
    object_in,
    pdb_statuses_of,
    records_of,
    visible_record_of,
    visible_records_of,
    with_time_based_condition,
)
lazy from ganger.store.damage import mark_damage_in, remember_damage
lazy from ganger.store.engine import Store
lazy from ganger.worker.batch import Batch


def random_uid() -> str:
    return str(uuid.uuid4())


class ClusterView(FoldedLog):
    """A FoldedLog that returns its objects as the Kubernetes API would show them."""

    _log_class: ClassVar[type[LogReader]] = LogReader
    _new_uid: Callable[[], str] = staticmethod(random_uid)

    @classmethod
    def open(
        cls,
        store: Store,
        name: str,
        *,
        clock: Clock,
        new_uid: Callable[[], str] = random_uid,
        verify: bool = False,
        for_the_past: bool = False,
    ) -> Self:
        """Open the named cluster in a store, with its State at the end of its log. Raises as `load` does."""
        cluster = cls.of_log(cls._log_class(store, name, is_followed=True), clock=clock)
        cluster._new_uid = new_uid
        cluster.load(verify=verify, for_the_past=for_the_past)
        return cluster

    @classmethod
    def of_log(cls, log: LogReader, *, clock: Clock) -> Self:
        """Return the cluster of a stored log. Its State is only folded when it is first read."""
        snapshots, samples = open_caches(log)
        return cls(log, snapshots, clock=clock, samples=samples, is_lazy=True)

    def load(
        self,
        *,
        verify: bool = False,
        for_the_past: bool = False,
        progress: Callable[[int], None] | None = None,
    ) -> None:
        """Fold the State now. `progress` gets a position from time to time, and may raise to end the fold.

        Raises DamageFound if an event that must be folded is damaged. With `for_the_past`, the State ends
        before that event instead, and `refresh` raises the damage. With `verify`, the whole log is checked
        first, and damage on which the present state does not rest becomes a note.
        """
        log = self.log
        if verify and (mark := mark_damage_in(log)).is_damaged:
            if mark.harm:
                raise DamageFound(mark.describe(log.stream), mark.first_position)
            self.notes.append(mark.describe(log.stream))
        try:
            with remember_damage(log):
                self._current.replace(self._state_at_or_after(None, progress))
        except DamageFound as damage:
            if not for_the_past or damage.position is None or damage.position <= log.position_before_start():
                raise
            self._damage_after_state = damage
            self._current.replace(self._state_at_or_after(damage.position - 1))

    def new_batch(self) -> Batch:
        """Return an empty batch on the current State. It collects changes, but makes none."""
        return Batch(self.state, self.manifest_at, now=self.clock.now(), new_uid=self._new_uid)

    def count(self, kind: Kind) -> int:
        """Count the objects of a kind. Never blocks; 0 while the State is computed again."""
        state = self._current.loaded
        return 0 if state is None else len(records_of(state, kind.name))

    def manifest_at(self, position: int) -> dict[str, Any]:
        """The manifest in the event at `position`. Raises CorruptLog if it has none."""
        return manifest_in(self.event(position))

    def manifests_at(
        self, positions: Collection[int], read: Callable[[Event], dict[str, Any]] = manifest_in
    ) -> dict[int, dict[str, Any]]:
        """The manifests at `positions`. Raises CorruptLog if an event has none, Expired if it is gone."""
        found = {position: read(each) for position, each in self.events_at(positions).items()}
        missing = set(positions).difference(found)
        if missing:
            raise Expired(f"there is no event at position {min(missing)}")
        return found

    def get_object(
        self, kind: Kind, key: str, state: State | None = None, now: int | None = None
    ) -> dict[str, Any] | None:
        """The object as Kubernetes shows it, now or in `state` at `now`; None if it does not exist.

        The default of `now` for a past State is the time of its last event.
        """
        then = self.state if state is None else state
        record = visible_record_of(then, kind.name, key)
        if record is None:
            return None
        manifest = (
            record.body if isinstance(record, BuiltInObject) else object_in(self.event(record.manifest))
        )
        count = pdb_statuses_of(then, kind.name, [key]).get(key)
        return as_api_object(
            self.record_as_of(record, state, now), manifest, count, is_real=then.observed is not None
        )

    def record_as_of(self, record: Visible, state: State | None = None, now: int | None = None) -> Visible:
        """Return the record with a Pod's time-dependent condition as of `now` (default: the State's time)."""
        if now is None:
            now = self.clock.now() if state is None else state.at
        return with_time_based_condition(self.state if state is None else state, record, now)

    def list_objects(
        self,
        kind: Kind,
        *,
        namespace: str | None = None,
        state: State | None = None,
        now: int | None = None,
    ) -> list[dict[str, Any]]:
        """Return all objects of a kind as Kubernetes shows them, now or in a past State, sorted by key."""
        then = self.state if state is None else state
        records = visible_records_of(then, kind.name)
        wanted = [
            self.record_as_of(record, state, now)
            for key, record in sorted(records.items())
            if namespace is None or key.startswith(f"{namespace}/")
        ]
        return list(
            self.render_records(wanted, pdb_statuses_of(then, kind.name, [each.key for each in wanted]))
        )

    def render_records(
        self, records: Sequence[Visible], counts: Mapping[str, BudgetCounts]
    ) -> Iterator[dict[str, Any]]:
        """The objects of `records` as Kubernetes shows them, in the same order, read page by page.

        `counts` has the computed status of PodDisruptionBudgets without a status, by key.
        """
        is_real = self.state.observed is not None
        for start in range(0, len(records), MANIFESTS_AT_A_TIME):
            page = records[start : start + MANIFESTS_AT_A_TIME]
            manifests = self.manifests_at(
                [record.manifest for record in page if not isinstance(record, BuiltInObject)], object_in
            )
            for record in page:
                manifest = record.body if isinstance(record, BuiltInObject) else manifests[record.manifest]
                yield as_api_object(record, manifest, counts.get(record.key), is_real=is_real)
