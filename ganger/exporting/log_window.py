"""Windows: logs that begin after a position of a longer log.

A window has the State at that position, and the older events that explanations of its objects need: their
manifests, the steps of their Pods, and the attempts that last placed or refused them. In an observed
cluster, these are the last verdicts of its scheduler and ganger's last advice.
"""

from collections.abc import Hashable, Iterable, Iterator, Sequence
from itertools import chain
from typing import Final, assert_never

from ganger.advising.scheduler_verdicts import is_vague_verdict
from ganger.domain.events import (
    CLUSTER,
    Added,
    BindingCompleted,
    BindingFailed,
    ClaimChange,
    Deleted,
    Event,
    GroupAttempted,
    NodesHeld,
    NotWatched,
    ObservedPayload,
    PodAdded,
    PodAssumed,
    PodBound,
    PodDeleted,
    PodEvicted,
    PodNominated,
    PodUpdated,
    SchedulerConfigured,
    Setback,
    Updated,
    VerdictObserved,
)
from ganger.domain.events.envelope import Envelope, decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import KINDS
from ganger.domain.objects import Group, Pod
from ganger.domain.state.snapshots.codec import encode_state, format_of
from ganger.domain.state.state import State
from ganger.explaining.explain import last_attempt_position
from ganger.history.followed_steps import step_positions_of_pods
from ganger.history.history import BOUND_EVENT_TYPES, NODE_ASSIGNMENT_TYPES, decode_attempt, newest_event_of
from ganger.history.logged_gaps import read_gaps_split_by_kind
from ganger.store.beginnings import LogStart, LogStartWithEvents, StateLine
from ganger.store.chain import LogHead, StoredEvent
from ganger.store.damage import require_intact_events
from ganger.store.log_reader import ATTEMPT, PAGE, LogReader, before_log_start_error
from ganger.store.skipped_damage import skipping_damage
from ganger.worker.cluster_view import ClusterView
from ganger.worker.object_views import records_of

_CARRIED_TYPES: Final = {Pod: {"Advised", "PodNominated", "PodPlaced", "PodUpdated"}, Group: {"Advised"}}
"""The event types in an observed cluster of which a window carries each object's newest."""


def build_start_with_older_events(cluster: ClusterView, position: int) -> LogStartWithEvents | None:
    """Return the State and older events that a log excerpt after `position` needs; None for a whole log.

    Batches are not split, so the window may begin some events earlier. Raises Expired if the log does not
    contain the position.
    """
    start = batch_boundary_before(cluster.log, position)
    if start == 0:
        return None
    state = cluster.state_at(start)
    if start == cluster.log.position_before_start():
        return cluster.log.read_start_with_events()
    stored = cluster.log.get(start)
    carried = [
        event.line
        for event in cluster.log.events_at_positions(older_event_positions_needed(cluster.log, state))
    ]
    begins = cluster.log.position_before_start()
    if stored is None or begins > start:  # it was pruned in the meantime
        raise before_log_start_error(start, begins)
    first = build_window_start(state, stored.hash)
    return LogStartWithEvents(first.head, first.line, carried)


def build_window_start(state: State, chain_hash: bytes) -> LogStart:
    """Build the start record of a log excerpt from its initial State and the last event's hash."""
    line = StateLine(
        at=state.at, format=format_of(state), position=state.position, state=encode_state(state)
    ).canonical_line
    return LogStart(LogHead(state.position, chain_hash, state.at), line)


def align_range_to_batches(log: LogReader, since: int | None, until: int | None) -> tuple[int, int | None]:
    """Widen a range of log positions to whole batches. An open start gives 0, an open end None."""
    begin = 0 if since is None else batch_boundary_before(log, since)
    return begin, None if until is None else batch_boundary_after(log, until)


def batch_boundary_before(log: LogReader, position: int) -> int:
    """The last position up to `position` at which a batch ends."""
    following = log.get(position + 1)
    return position if following is None else decode_line(following.line).batch - 1


def batch_boundary_after(log: LogReader, position: int) -> int:
    """The first position from `position` on at which a batch ends."""
    for stored in log.read(position):
        if decode_line(stored.line).index == 0:
            return stored.position - 1
    return max(position, log.head().position)


def older_event_positions_needed(log: LogReader, state: State) -> list[int]:
    """The positions of the older events that explanations of the objects in `state` need."""
    positions = state.needed_positions() | attempt_positions_of_queue(state)
    observed = state.observed is not None
    decided = any(log.events_of_type(ATTEMPT, until=state.position, limit=1))
    if observed:
        positions.update(first.position for first in log.scan_positions([1]))  # its ClusterObserved
        positions.update(_open_gap_event_positions(log, state.position))
        positions.update(_newest_observation_positions(log, state))
    for kind in KINDS:
        positions.update(record.arrival for record in records_of(state, kind.name).values())
    for objects in state.read_objects.values():
        for each in objects.values():
            positions.update((each.arrival, each.revision))
    positions.update(step_positions_of_pods(log, state))
    positions.discard(0)
    if decided:
        positions.update(_batches_of_node_assignments(log, sorted(positions)))
        positions.update(_binding_event_positions(log, state), _last_attempt_positions(log, state))
        positions.update(_same_as_attempt_positions(log, sorted(positions)))
    return sorted(positions)


def intact_older_event_positions(log: LogReader, state: State) -> list[int]:
    """Return `older_event_positions_needed` without the damaged events, and without those that they explain.

    Raises DamagedEvent if no log can begin at `state` without such an event.
    """
    with skipping_damage():
        needed = older_event_positions_needed(log, state)
    kept = {each.position for each in _intact_events_at(log, needed)}
    if len(kept) < len(needed):
        require_intact_events(log, state.needed_positions() - kept)
        for stored in _intact_events_at(log, needed):
            event = EVENT_READER.decode_event(stored.type, stored.line)
            attempt = explaining_attempt_position(event, decode_line(stored.line))
            if attempt is not None and attempt not in kept:
                kept.remove(stored.position)
    return sorted(kept)


def attempt_positions_of_queue(state: State) -> set[int]:
    """Return the positions of the attempts that say why the entities of the queue wait."""
    entities = state.queue.entities.values()
    return {at for entity in entities for at in (entity.last_attempt, entity.findings_at) if at}


def explaining_attempt_position(event: Event, envelope: Envelope) -> int | None:
    """The position of the attempt that explains `event`; None for most events."""
    match event.payload:
        case BindingCompleted() | PodNominated() | PodEvicted() | BindingFailed() | SchedulerConfigured():
            return None
        case PodBound() | PodAssumed():
            return envelope.batch
        case GroupAttempted(same_as=earlier):
            return earlier
        case Added() | Updated() | Deleted() | PodAdded() | PodUpdated() | PodDeleted() | NodesHeld():
            return None
        case other if isinstance(other, ClaimChange | ObservedPayload | Setback):
            return None
        case unknown:
            assert_never(unknown)


def _intact_events_at(log: LogReader, positions: Sequence[int]) -> Iterator[StoredEvent]:
    for first in range(0, len(positions), PAGE):
        page = log.scan_positions(positions[first : first + PAGE])
        yield from (each for each in page if isinstance(each, StoredEvent))


def _batches_of_node_assignments(log: LogReader, positions: Sequence[int]) -> Iterator[int]:
    for event in _intact_events_at(log, positions):
        if event.type in NODE_ASSIGNMENT_TYPES:
            yield decode_line(event.line).batch


def _same_as_attempt_positions(log: LogReader, positions: Sequence[int]) -> Iterator[int]:
    """Yield the positions of the earlier attempts that attempts at `positions` refer to by `same_as`."""
    for event in _intact_events_at(log, positions):
        if event.type == ATTEMPT and (same_as := decode_attempt(event).same_as) is not None:
            yield same_as


def _open_gap_event_positions(log: LogReader, position: int) -> Iterator[int]:
    """Yield the positions of events on recording gaps that are still open for a kind at `position`."""
    lasting = {gap.since for _, gap in read_gaps_split_by_kind(log, position) if gap.until is None}
    for stored in log.history(CLUSTER, until=position):
        fact = EVENT_READER.decode_event(stored.type, stored.line).payload
        if isinstance(fact, NotWatched) and fact.since in lasting:
            yield stored.position


def _newest_observation_positions(log: LogReader, state: State) -> Iterable[int]:
    """Return log positions of each Pod's and group's newest verdicts, advice, placement and update.

    A verdict that names no cause does not replace one that does.
    """
    existing: list[Pod | Group] = [*state.pods.values(), *state.groups.values(), *state.composites.values()]
    records = {record.subject: record for record in existing}
    newest: dict[Hashable, int] = {}
    for subject, stored in log.events_with_their_subject(list(records), until=state.position):
        record = records[subject]
        if stored.type == VerdictObserved.__name__:
            verdict = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(verdict, VerdictObserved)
            if verdict.subject == subject:
                newest[subject, verdict.condition, verdict.status, is_vague_verdict(verdict)] = (
                    stored.position
                )
        elif stored.position > record.arrival and stored.type in _CARRIED_TYPES[type(record)]:
            newest[subject, stored.type] = stored.position
    return newest.values()


def _binding_event_positions(log: LogReader, state: State) -> Iterator[int]:
    """Return the log positions of each placed Pod's node assignment, attempt and later binding."""
    pods = {pod.subject: pod for pod in state.pods.values() if pod.node is not None}
    positions: dict[str, list[int]] = {}
    for subject, stored in log.events_with_their_subject(list(pods), until=state.position):
        if stored.type in NODE_ASSIGNMENT_TYPES and stored.position > pods[subject].arrival:
            positions[subject] = [stored.position, decode_line(stored.line).batch]
        elif stored.type in BOUND_EVENT_TYPES and subject in positions:
            positions[subject].append(stored.position)
    return chain.from_iterable(positions.values())


def _last_attempt_positions(log: LogReader, state: State) -> Iterator[int]:
    """Yield the position of the last scheduling attempt of each pending Pod and each group."""
    for pod in state.pods.values():
        if pod.node is None and (position := last_attempt_position(state, "Pod", pod.key)):
            yield position
    for group in (*state.groups.values(), *state.composites.values()):
        if attempt := newest_event_of(log, ATTEMPT, group.subject, after=group.arrival, until=state.position):
            yield attempt.position
