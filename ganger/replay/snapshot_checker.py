"""Compares the snapshots of a store with the State that a replay has folded.

Other commands begin their fold at a snapshot, so a wrong snapshot would give wrong answers from a right log.
"""

import msgspec

from ganger.domain.answers import JsonFields
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT, encode_state
from ganger.domain.state.state import State
from ganger.store.log_reader import LogReader
from ganger.store.snapshots import Snapshots


class BadSnapshot(JsonFields, msgspec.Struct, frozen=True, rename="camel"):
    """A snapshot of the store that differs from the state at its position. It can be deleted safely."""

    position: int
    fault: str
    """What is wrong with the snapshot."""


class SnapshotChecker:
    """Compares each snapshot when the fold reaches its position. Without `snapshots`, it compares nothing."""

    def __init__(self, snapshots: Snapshots | None) -> None:
        self.compared = 0
        self.bad: list[BadSnapshot] = []
        self._snapshots = snapshots
        self._positions = set() if snapshots is None else set(snapshots.positions())

    def check(self, state: State) -> None:
        """Compare the snapshot at the position of `state`, if there is one. Call this after each event."""
        if self._snapshots is None or state.position not in self._positions:
            return
        body, fault = self._snapshots.read_body_or_fault(state.position)
        if body is None and fault is None:
            return  # it has the format of another release, so this program never begins a fold there
        self.compared += 1
        # Equal States have equal bytes, so the snapshot need not be decoded.
        if fault is None and body != encode_state(state):
            fault = "it differs from the state computed from the log"
        if fault is not None:
            self.bad.append(BadSnapshot(state.position, fault))


def snapshot_store_of(log: LogReader) -> Snapshots:
    return Snapshots(log.store, log.stream, format=SNAPSHOT_FORMAT)
