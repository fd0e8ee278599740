"""Snapshots for a log that has none, since it was imported, restored, or written by another version.

Commands that only read save none, so without these each of them would fold the whole log.
"""

from ganger.domain.log.upcasters import CURRENT
from ganger.domain.state.reducer import fold
from ganger.domain.state.snapshots.codec import FORMAT, decode_state, encode_state
from ganger.store.log import EventLog
from ganger.store.snapshots import Snapshots
from ganger.worker.cluster import first_state, snapshot_every


def save_missing_snapshots(log: EventLog) -> None:
    """Save the snapshots after the newest usable one. Raises CorruptLog, Expired and StoreError."""
    snapshots = Snapshots(log.store, log.stream, format=FORMAT)
    newest, head = snapshots.load().snapshot, log.head().position
    state = first_state(log) if newest is None else decode_state(newest.body)
    while (due := state.position + snapshot_every(state)) <= head:
        state = fold(state, (CURRENT.event(each.type, each.line) for each in log.read(state.position, due)))
        if (last := log.get(due)) is not None:
            snapshots.save(due, last.hash, encode_state(state))
