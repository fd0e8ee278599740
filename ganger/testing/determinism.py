"""Assertions that the same log gives the same bytes: folded again, in other pieces, in other processes.

Each takes a cluster or its log: see `Log` in `lines.py`. A failure is an AssertionError that explains itself
(`failures.py`).
"""

from collections.abc import Sequence

from ganger.testing.decisions import find_replay_difference, find_snapshot_decision_difference
from ganger.testing.failures import assert_no_difference
from ganger.testing.folds import PIECE_SIZES, find_field_shared_with_fork, find_fold_nondeterminism
from ganger.testing.lines import Log, as_replay_source
from ganger.testing.processes import Processes

__all__ = [
    "Processes",
    "assert_decides_alike",
    "assert_deterministic",
    "assert_folds_alike",
    "assert_replays",
]


def assert_folds_alike(source: Log, pieces: Sequence[int] = PIECE_SIZES) -> None:
    """Assert that a log gives the same State when folded twice, in any batch size, via snapshots or forks.

    A State must not change while events are folded into its fork, nor the other way round.
    """
    log = as_replay_source(source)
    assert_no_difference(find_fold_nondeterminism(log, pieces) or find_field_shared_with_fork(log), log)


def assert_decides_alike(source: Log) -> None:
    """Assert that each logged decision is reproduced, on the running State and on a restored snapshot.

    Deciding must not change the State.
    """
    log = as_replay_source(source)
    assert_no_difference(find_replay_difference(log) or find_snapshot_decision_difference(log), log)


def assert_replays(source: Log) -> None:
    """Assert that the log's hash chain is intact, and that each scheduling attempt replays identically."""
    log = as_replay_source(source)
    assert_no_difference(find_replay_difference(log), log)


def assert_deterministic(source: Log, processes: Processes | None = None) -> None:
    """Run `assert_folds_alike` and `assert_decides_alike`; also compare across `processes`, if given."""
    assert_folds_alike(source)
    assert_decides_alike(source)
    if processes is not None:
        processes.assert_agree(source)
