"""Folds a log for this release while an earlier release still writes it, so that a rollout need not."""

from collections.abc import Callable
from contextlib import closing

from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.reducer import fold
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.store.damage import remember_damage
from ganger.store.log_reader import LogReader
from ganger.store.prepared_snapshots import load_snapshot_to_continue, save_prepared_snapshot
from ganger.store.retention.pruning import OLD_SPACING
from ganger.store.snapshots import Snapshot
from ganger.worker.folded_log import first_state


def prepare_snapshots(log: LogReader, progress: Callable[[int, int], None]) -> int:
    """Prepare snapshots up to the head of `log`, after those of an earlier run. Return the last position.

    Raises DamageFound, since a start trusts the snapshots.
    """
    newest = load_snapshot_to_continue(log.store, log.stream)
    with remember_damage(log), closing(log.store.open_writable_twin()) as writable:
        state = first_state(log) if newest is None else decode_state(newest.body)
        while state.position < (head := log.head().position):
            until = min(state.position + OLD_SPACING, head)
            with log.consistent_view() as now:
                if state.position < now.position_before_start():  # the log was pruned meanwhile
                    state = first_state(now)
                    continue
                stored = now.read(state.position, until)
                state = fold(state, (EVENT_READER.decode_event(each.type, each.line) for each in stored))
                (last,) = now.events_at_positions([until])
            save_prepared_snapshot(writable, log.stream, Snapshot(until, last.hash, encode_state(state)))
            progress(until, head)
            if until == head:  # a busy log always has a few more events
                break
    return state.position
