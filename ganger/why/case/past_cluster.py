"""Reads from the log what an explanation of placement needs in addition to the State."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from itertools import takewhile
from typing import Final

from msgspec.structs import replace

from ganger.advising.unread_objects import was_ever_in_log
from ganger.domain.errors import Expired, NotFound
from ganger.domain.events import Deleted, GroupAttempted, PodDeleted, PodEvicted
from ganger.domain.events.envelope import decode_line
from ganger.domain.kube.kinds import NODE, Kind, not_found_error
from ganger.domain.kube.times import rfc3339_micro
from ganger.domain.kube.wording import by_count, format_pod_names
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.scheduler_version import RULES, parse_rules_revision
from ganger.domain.state.state import State
from ganger.explaining.analysis import Analysis
from ganger.explaining.detail_levels import (
    add_repeated_details,
    with_eviction_details,
    with_replay_mismatch_note,
)
from ganger.explaining.explain import (
    explain,
    explain_built_in_object,
    explain_deleted,
    last_attempt_position,
)
from ganger.explaining.question import Binding, Evicted, build_object_ref
from ganger.explaining.recorded_attempt import RecordedAttempt
from ganger.explaining.repeated_attempt import RepeatedAttempt, is_attempt_worth_replaying
from ganger.history.history import (
    BOUND_EVENT_TYPES,
    NODE_ASSIGNMENT_TYPES,
    newest_event_of,
    require_attempt_payload,
)
from ganger.history.lookup.find import namesake_hints, namespaces_with_name, with_date_of_cut
from ganger.interpreting.describing.figures.references import LogMoment
from ganger.interpreting.workloads.read_scope import (
    has_unreadable,
    is_listing_forbidden,
    lacks_other_namespaces,
    readable_namespaces,
)
from ganger.store.chain import StoredEvent
from ganger.store.errors import DamagedEvent
from ganger.store.log_reader import ATTEMPT
from ganger.store.skipped_damage import dropped_at_damage, left_out_if_unreadable, skip_or_raise
from ganger.trial.dry_run_scheduler import EventPrefetcher
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import BuiltInObject, Record, record_of, visible_record_of

_UNREAD_PODS: Final = "the Pods of other namespaces were not read and are not counted, so less may be free"


def with_replayed_attempt_details(cluster: ClusterView, analysis: Analysis, level: int) -> Analysis:
    """Return the analysis with details from a replay of its logged attempt, as the detail level needs."""
    if analysis.attempt is not None and (level > 1 or (level == 1 and is_attempt_worth_replaying(analysis))):
        add_details = partial(add_repeated_details, level=level)
        analysis = _with_repeated_attempt(cluster, analysis, analysis.attempt.position, add_details)
    if analysis.evicted is not None and level > 1:
        position = analysis.evicted.attempt_position
        analysis = _with_repeated_attempt(cluster, analysis, position, with_eviction_details)
    return analysis


def _with_repeated_attempt(
    cluster: ClusterView,
    analysis: Analysis,
    position: int,
    add_details: Callable[[Analysis, RepeatedAttempt], Analysis],
) -> Analysis:
    """Add the details of the attempt at `position`, or a note that says why it cannot be repeated."""
    try:
        again = _prepare_repeated_attempt(cluster, position)
    except Expired:
        note = f"the log begins too late to repeat the attempt at position {position}"
        return replace(analysis, not_repeated=f"{note}; only what the log says is shown")
    except DamagedEvent as damage:
        skip_or_raise(damage)
        note = f"the attempt at position {position} cannot be repeated, since the log is damaged before it"
        return replace(analysis, not_repeated=f"{note}; only what the log says is shown")
    if _repeat_matches_log(cluster, again):
        return add_details(analysis, again)
    return with_replay_mismatch_note(analysis, again)


def _repeat_matches_log(cluster: ClusterView, again: RepeatedAttempt) -> bool:
    """Return True if repeating the attempt gives the logged result, as it does under the same rules."""
    if parse_rules_revision(again.attempt.scheduler) == RULES:
        return True
    return again.reproduces_events(
        [cluster.event(each).payload for each in _positions_of_event_batch(cluster, again.recorded.position)]
    )


def _positions_of_event_batch(cluster: ClusterView, position: int) -> range:
    """Return the log positions of the events that were committed together, starting at `position`."""
    rest = takewhile(lambda stored: decode_line(stored.line).batch == position, cluster.log.read(position))
    return range(position, position + 1 + sum(1 for _ in rest))


def _prepare_repeated_attempt(cluster: ClusterView, position: int) -> RepeatedAttempt:
    recorded = _read_recorded_attempt(cluster, position)
    return RepeatedAttempt(recorded, cluster.state_at(recorded.attempt.snapshot))


def _read_recorded_attempt(cluster: ClusterView | EventPrefetcher, position: int) -> RecordedAttempt:
    """Read a scheduling attempt from the log. If it repeats an earlier one, use that one's findings."""
    attempt = require_attempt_payload(cluster.event(position))
    if attempt.same_as is None:
        return RecordedAttempt(position, attempt, position, attempt)
    findings = require_attempt_payload(cluster.event(attempt.same_as))
    return RecordedAttempt(position, attempt, attempt.same_as, findings)


def read_attempt_if_intact(cluster: ClusterView | EventPrefetcher, position: int) -> RecordedAttempt | None:
    """Read an attempt; None if it is damaged, or was pruned."""
    with dropped_at_damage(), suppress(Expired):
        return _read_recorded_attempt(cluster, position)
    return None


class PastCluster:
    """A cluster as it was at one log position, with look-ups in the log before that position."""

    def __init__(self, cluster: ClusterView, state: State, now: int) -> None:
        self.cluster = cluster
        self.state = state
        self.now = now

    def analyze_object(
        self, kind: Kind, record: Record, *, next_step: str = "", findings: GroupAttempted | None = None
    ) -> Analysis:
        """Return the scheduling analysis of an existing object, using its logged attempt and eviction.

        `findings` replace those of its last attempt, or all of a damaged one.
        `next_step` is passed to `explain`.
        """
        bound = self._binding_event(record) if isinstance(record, Pod) else None
        binding = None
        if bound is not None and isinstance(record, Pod) and record.node is not None:
            binding = Binding(bound.position, bound.at, record.node)
        attempt = self.deciding_attempt(kind, record)
        if attempt is not None and findings is not None:
            attempt = attempt._replace(findings=findings)
        elif findings is not None and (lost := last_attempt_position(self.state, kind.name, record.key)):
            attempt = RecordedAttempt(lost, findings, lost, findings)
        analysis = explain(
            self.state,
            kind.name,
            record.key,
            now=self.now,
            attempt=attempt,
            binding=binding,
            eviction=self._find_eviction(record),
            next_step=next_step,
            unread_nodes=self.unread_nodes_of(record),
        )
        if kind.name == NODE.name and lacks_other_namespaces(self.state, for_certain=True):
            return replace(analysis, note=f"{analysis.note}; {_UNREAD_PODS}")
        return analysis

    def unread_nodes_of(self, record: Record) -> frozenset[str]:
        """Return the nodes that the object's Pods are bound to but that were never read (not deleted)."""
        state = self.state
        if state.observed is None or not isinstance(record, Pod | Group):
            return frozenset()
        pods = [record] if isinstance(record, Pod) else state.bound_pods_below(record.kind, record.key)
        missing = {pod.node for pod in pods if pod.node is not None} - state.node_records.keys()
        return frozenset(node for node in missing if not was_ever_in_log(self.cluster, state, f"Node/{node}"))

    def analyze_absent_object(self, kind: Kind, key: str) -> tuple[Analysis, PastCluster | None]:
        """Analyze a deleted or built-in object; also return its last cluster state. Raises NotFound."""
        system = visible_record_of(self.state, kind.name, key)
        if isinstance(system, BuiltInObject):
            return explain_built_in_object(self.state, key, system.body, now=self.now), None
        return self._analyze_deleted_object(kind, key)

    def _find_eviction(self, record: Record) -> Evicted | None:
        """Return the logged eviction of a Pod or group that is marked as disrupted; else None.

        A PodGroup that runs below its minimum gets the latest eviction of a member. A gang whose nodes were
        released gets that eviction until it is placed again.
        """
        if not isinstance(record, Pod | Group):
            return None
        is_disrupted = record.is_disrupted if isinstance(record, Group) else record.disruption is not None
        is_marked = is_disrupted or self._runs_below_minimum(record)
        if not is_marked and (self.state.policy is None or isinstance(record, Pod)):
            return None
        subject = record.subject if isinstance(record, Pod) else self._eviction_event_subject(record)
        stored = self._find_newest_event(PodEvicted.__name__, subject, after=record.arrival)
        if stored is None:
            return None
        event = self.cluster.event(stored.position).payload
        assert isinstance(event, PodEvicted)
        if not is_marked and (
            not event.released
            or self._find_newest_event(NODE_ASSIGNMENT_TYPES, subject, after=stored.position)
        ):
            return None
        attempt = read_attempt_if_intact(self.cluster, decode_line(stored.line).batch)
        return None if attempt is None else Evicted(stored.position, event, attempt)

    def _runs_below_minimum(self, record: Pod | Group) -> bool:
        """Return True for a PodGroup with running members, but fewer than its minimum."""
        if isinstance(record, Pod) or record.kind != POD_GROUP:
            return False
        return self.state.is_below_minimum(record)

    def _eviction_event_subject(self, group: Group) -> str:
        """Return the leaf PodGroup under whose name the log has the eviction of a whole group tree."""
        leaves = self.state.leaf_group_keys(group.kind, group.key)
        evicted = [leaf for leaf in leaves if self.state.members_of(leaf).bound]
        return f"PodGroup/{(evicted or leaves or [group.key])[0]}"

    def deciding_attempt(self, kind: Kind, record: Record) -> RecordedAttempt | None:
        """The attempt that last refused an object, or else the one that placed it."""
        if not isinstance(record, Pod | Group):
            return None
        position = last_attempt_position(self.state, kind.name, record.key)
        if position is None:
            position = (
                self._binding_attempt_position(record)
                if isinstance(record, Pod)
                else self._last_attempt_position(record)
            )
        return None if position is None else read_attempt_if_intact(self.cluster, position)

    def _binding_attempt_position(self, pod: Pod) -> int | None:
        """Return the log position of the scheduling attempt that bound the Pod, or None."""
        if pod.node is None or self.state.is_observe_only:
            return None
        bound = self._find_newest_event(NODE_ASSIGNMENT_TYPES, pod.subject, after=pod.arrival)
        return None if bound is None else decode_line(bound.line).batch

    def _binding_event(self, pod: Pod) -> StoredEvent | None:
        """The binding of `pod`; None if it has no node or was created on it."""
        if pod.bound_to is None:
            return None
        return self._find_newest_event(BOUND_EVENT_TYPES, pod.subject, after=pod.arrival)

    def _last_attempt_position(self, group: Group) -> int | None:
        """Return the log position of the attempt that bound the group's newest Pod; None if it waits."""
        if self.state.entity_of_group(group.kind, group.key) is not None:
            return None
        leaves = set(self.state.leaf_group_keys(group.kind, group.key))
        placed = [pod for pod in self.state.pods.values() if pod.group in leaves and pod.node is not None]
        if placed:
            position = self._binding_attempt_position(max(placed, key=_placement_time_key))
            if position is not None:
                return position
        found = self._find_newest_event(ATTEMPT, group.subject, after=group.arrival)
        return None if found is None else found.position

    def _find_newest_event(
        self, event_type: str | tuple[str, ...], subject: str, *, after: int = 0
    ) -> StoredEvent | None:
        return newest_event_of(self.cluster.log, event_type, subject, after=after, until=self.state.position)

    def _analyze_deleted_object(self, kind: Kind, key: str) -> tuple[Analysis, PastCluster | None]:
        gone = self._find_newest_event(f"{kind.name}Deleted", f"{kind.name}/{key}")
        if gone is None:
            raise self.explain_not_found(kind, key)
        with left_out_if_unreadable():
            return self._analyze_last_state(kind, key, gone)
        deletion = self.cluster.event(gone.position).payload
        assert isinstance(deletion, Deleted | PodDeleted)
        at = LogMoment(position=self.state.position, time=rfc3339_micro(self.now))
        ref = build_object_ref(kind.name, key, deletion.uid)
        return explain_deleted(ref, at=at, position=gone.position, gone_us=gone.at, attempt=None), None

    def _analyze_last_state(self, kind: Kind, key: str, gone: StoredEvent) -> tuple[Analysis, PastCluster]:
        last = self._cluster_before_position(gone.position)
        record = record_of(last.state, kind.name, key)
        assert record is not None, "a deleted object existed before"
        attempt = last.deciding_attempt(kind, record)
        carried = self.cluster.log.position_before_start()
        if attempt is not None and isinstance(record, Group) and attempt.position > carried:
            last = self._cluster_before_position(
                _positions_of_event_batch(self.cluster, attempt.position).stop
            )
        at = LogMoment(position=self.state.position, time=rfc3339_micro(self.now))
        ref = build_object_ref(kind.name, key, record.uid)
        return explain_deleted(ref, at=at, position=gone.position, gone_us=gone.at, attempt=attempt), last

    def _cluster_before_position(self, position: int) -> PastCluster:
        state = self.cluster.state_at(position - 1)
        return PastCluster(self.cluster, state, state.at)

    def explain_not_found(self, kind: Kind, key: str) -> NotFound:
        """Return the error for an object that the log lacks, with the reasons why it may still exist."""
        name = key.rpartition("/")[2]
        text = str(not_found_error(kind, name))
        namespace = key.rpartition("/")[0]
        is_forbidden = is_listing_forbidden(self.state, kind) and namespace not in readable_namespaces(
            self.state
        )
        if is_forbidden or has_unreadable(self.state, kind.name, namespace):
            text = f'cannot tell whether {kind.name} "{name}" exists: {kind.plural} could not be read'
        if self.state.observed is None:
            begins, ends = self.cluster.log.position_before_start(), self.state.position
            covered = f"which begins after position {begins}" if begins else f"up to position {ends}"
            text += f": not in the log, {covered}"
        text += "".join(f"; {hint}" for hint in self._not_found_hints(kind, key))
        return with_date_of_cut(
            self.cluster.log, NotFound(text, name=name, group=kind.group, kind=kind.plural)
        )

    def _not_found_hints(self, kind: Kind, key: str) -> Iterator[str]:
        """Yield hints for a NotFound error: Pods that wait for the group, and namesakes elsewhere."""
        if kind.name == POD_GROUP:
            waiting = [self.state.pods[pod] for pod in self.state.members_of(key).pending]
            if waiting:
                verbs = by_count(len(waiting), "refers to it and waits", "refer to it and wait")
                yield f"{format_pod_names(waiting)} {verbs}"
        yield from namesake_hints(namespaces_with_name(self.state, kind, key.rpartition("/")[2]))


def _placement_time_key(pod: Pod) -> tuple[int, int]:
    return ((pod.assumed or 0) if pod.condition is None else pod.condition.since, pod.arrival)
