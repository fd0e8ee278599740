"""Fills the index of names with all that a server reads of a log.

An untyped text can get into an answer only from an event that the server has read or written, or from a State
that it has loaded. Each of these is indexed before its reader gets it. So the index has all that such a text
must hide, although it lacks the parts of the log for which nobody has asked. For that to hold, code that
answers a tenant reads only through the served `Cluster` and its log.

The causes in the store are another source. Their names are hidden by the types of their parts, and the index
can only make more of them visible. So a cache in the store may have a message only as a `QuotedText`, or as
the `said` of a finding.

The manifests of a State's objects can only make more words visible. They are read when a user needs them.

The index needs about 100 bytes of memory for each of its events, and a few hundred for each Pod.

It is not in the store, since read-only servers could not build it there.
"""

import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import cached_property
from itertools import chain

import msgspec

from ganger.api.tenants.cluster_wide import KINDS_IN_QUEUES, is_volume
from ganger.api.tenants.names import CLUSTER_WIDE, NameIndex, namespace_of
from ganger.domain.errors import CorruptLog
from ganger.domain.events import Event, ObjectObserved, Payload, subjects_of_event
from ganger.domain.kube.kinds import KINDS, NAMESPACE, NODE
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.store.chain import CheckedEvent, StoredEvent
from ganger.store.errors import DamagedEvent
from ganger.worker.cluster_view import ClusterView
from ganger.worker.listed_cluster import ListedCluster
from ganger.worker.object_views import records_of


class ReadNames(NameIndex):
    """The index of one served cluster. Create it before any answer about that cluster is computed.

    No lock is held while the store is read, so the request of one user never waits for that of another.
    """

    def __init__(self, cluster: ClusterView, writing: ClusterView) -> None:
        """`writing` is the same cluster as its writers have it, whose answers can contain names, too."""
        super().__init__()
        self._cluster = cluster
        self._begins_after = cluster.log.position_before_start()
        self._line_hashes: set[int] = set()
        self._indexed_states: set[tuple[int, int]] = set()
        self._indexed_histories: set[str] = set()
        self._unread_manifests: defaultdict[str, set[int]] = defaultdict(set)
        """The positions of the manifests of loaded States, by namespace."""
        self._forgetting = threading.Lock()
        with cluster.lock:
            cluster.log.on_read = writing.log.on_read = self._index_event
            cluster.on_state_loaded = writing.on_state_loaded = self._index_state
            writing.listen(self._index_decoded)
            if isinstance(cluster, ListedCluster):  # it has all events in memory
                self._index_decoded(cluster.state, list(cluster.read_events(0)))
            self._index_state(cluster.state)
            with suppress(CorruptLog):  # then nobody gets further
                cluster.refresh()  # which indexes what only the writers have seen so far

    def forget_pruned_names(self) -> None:
        """After a prune, drop the words that the prune before it removed. Answers may still need the rest."""
        log = self._cluster.log
        begins_after = log.position_before_start()
        if begins_after <= self._begins_after or not self._forgetting.acquire(blocking=False):
            return
        try:
            previous = self._begins_after
            self._begins_after = begins_after
            for indexed in (self._line_hashes, self._indexed_states, self._indexed_histories):
                indexed.clear()
            if self._index_intact(log.scan_retained_old_events()):
                self._forget_before(previous + 1)
        finally:
            self._forgetting.release()

    def read_manifests_of(self, namespace: str) -> None:
        """Index the manifests that the loaded States have in a namespace."""
        if unread := self._unread_manifests.get(namespace):
            positions = list(unread)
            for page in self._cluster.log.pages_of_positions(positions):
                self._index_intact(self._cluster.log.scan_positions(page))
            unread.difference_update(positions)

    def is_cluster_wide_word(self, word: str) -> bool:
        self.read_manifests_of(CLUSTER_WIDE)
        node = f"{NODE.name}/{word}"
        if not super().is_cluster_wide_word(word) and node in self._logged_subjects:
            self._index_intact(self._cluster.log.history(node, limit=1))
        return super().is_cluster_wide_word(word)

    def is_namespace(self, word: str) -> bool:
        return super().is_namespace(word) or f"{NAMESPACE.name}/{word}" in self._logged_subjects

    @cached_property
    def _logged_subjects(self) -> frozenset[str]:
        """The subjects of all Namespaces and Nodes, also if deleted, or if only a Pod has named them."""
        log = self._cluster.log
        return frozenset(
            each for kind in (NAMESPACE, NODE) for each in log.subjects_with_prefix(f"{kind.name}/")
        )

    def may_see(self, subject: str, sees: Callable[[str], bool]) -> bool:
        if is_volume(subject) and subject not in self._indexed_histories:
            if not self._index_intact(self._cluster.log.history(subject)):
                return False  # the damaged event may have its claim
            self._indexed_histories.add(subject)
        return super().may_see(subject, sees)

    def _index_intact(self, events: Iterable[CheckedEvent]) -> bool:
        """Index events that no answer needs. Return False if one is damaged."""
        are_intact = True
        try:
            for event in events:
                if isinstance(event, StoredEvent):
                    self._index_event(event)
                else:
                    are_intact = False
        except DamagedEvent:
            return False
        return are_intact

    def _index_event(self, event: StoredEvent) -> None:
        if hash(event.line) in self._line_hashes:
            return
        try:
            self.add_event(event.line, max(event.position, self._begins_after))
        except msgspec.DecodeError as error:
            raise CorruptLog(f"the event is unreadable: {error}", position=event.position) from error
        self._line_hashes.add(hash(event.line))

    def _index_decoded(self, _state: State, events: Sequence[Event]) -> None:
        for event in events:
            self._index_payload(event.payload, event.position)

    def _index_payload(self, payload: Payload, position: int) -> None:
        event = {"payload": payload, "subjects": subjects_of_event(payload), "type": type(payload).__name__}
        self.add_event(msgspec.json.encode(event), position)

    def _index_state(self, state: State) -> None:
        if (state.position, state.at) in self._indexed_states:
            return
        for kind in KINDS:
            for key, record in records_of(state, kind.name).items():
                self._read_later(f"{kind.name}/{key}", record.manifest, state.position)
        self._index_read_objects(state)
        self._index_messages(state)
        self._indexed_states.add((state.position, state.at))

    def _index_read_objects(self, state: State) -> None:
        for kind, objects in state.read_objects.items():
            for key, each in objects.items():
                if "/" in key and kind not in KINDS_IN_QUEUES:
                    self.add_messages(key.partition("/")[0], each.body, state.position)
                    self._read_later(f"{kind}/{key}", each.revision, state.position)
                else:
                    seen = ObjectObserved(key=key, kind=kind, object=msgspec.Raw(each.body), uid=each.uid)
                    self._index_payload(seen, state.position)

    def _index_messages(self, state: State) -> None:
        """Index the messages in the statuses of claims, and in a real cluster also of Pods and groups."""
        for stored in chain.from_iterable(each.values() for each in state.other_objects.values()):
            if "/" in stored.key:
                self.add_messages(stored.key.partition("/")[0], stored.body, state.position)
        if state.observed is None:
            return
        records: list[Pod | Group] = [
            *state.pods.values(),
            *state.groups.values(),
            *state.composites.values(),
        ]
        verdicts = {
            (record.key.partition("/")[0], condition.reason, condition.message)
            for record in records
            for condition in (record.condition, record.disruption)
            if condition is not None
        }
        for namespace, reason, message in verdicts:
            document = msgspec.json.encode({"reason": reason, "message": message})
            self.add_messages(namespace, document, state.position)

    def _read_later(self, subject: str, manifest: int, position: int) -> None:
        namespace = namespace_of(subject) or CLUSTER_WIDE
        self.add_namespace(namespace, position)
        self._unread_manifests[namespace].add(manifest)
