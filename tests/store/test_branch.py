"""A branch reads as one log: what it has in common with the other, then its own."""

from collections.abc import Callable, Sequence

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.errors import PositionConflict
from ganger.domain.events.envelope import Draft
from ganger.store.append import Appended, EventBatch
from ganger.store.branch import Branch, BranchSnapshots
from ganger.store.errors import StoreError
from ganger.store.log import EventLog
from ganger.store.snapshots import Snapshots
from support.stores.drafts import SUBJECTS, TYPES, any_drafts, draft, drafts


def _append(log: EventLog | Branch, events: Sequence[Draft], start: int) -> None:
    """Append each by itself, ten microseconds after the one before."""
    with log.transaction() as pending:
        for at, each in enumerate(events, start):
            pending.append(EventBatch(drafts=[each], at=10 * at))


def _commit(branch: Branch, batch: EventBatch) -> Appended:
    with branch.transaction() as pending:
        return pending.append(batch)


@pytest.mark.slow(one_in=2)
@given(
    common=any_drafts(),
    own=any_drafts(),
    after=st.integers(0, 60),
    until=st.none() | st.integers(0, 60),
    limit=st.none() | st.integers(0, 20),
    newest_first=st.booleans(),
)
def test_branch_reads_like_one_log_of_shared_then_own_events(
    new_log: Callable[[], EventLog],
    common: list[Draft],
    own: list[Draft],
    after: int,
    until: int | None,
    limit: int | None,
    newest_first: bool,
) -> None:
    trunk, whole = new_log(), new_log()
    for log in (trunk, whole):
        _append(log, common, 0)
    branch = Branch(trunk, len(common))
    trunk.append(drafts(2, "later"), at=1000)
    for log in (branch, whole):
        _append(log, own, len(common))

    assert branch.head() == whole.head()
    assert list(branch.read(after, until)) == list(whole.read(after, until))
    positions = [after, 1, len(common), len(common) + 1]
    assert branch.events_at_positions(positions) == whole.events_at_positions(positions)
    assert branch.position_at(after * 5) == whole.position_at(after * 5)
    chosen = {"after": after, "until": until, "limit": limit, "newest_first": newest_first}
    for subject in SUBJECTS:
        assert list(branch.history(subject, **chosen)) == list(whole.history(subject, **chosen))
    for kind in TYPES:
        assert list(branch.events_of_type(kind, **chosen)) == list(whole.events_of_type(kind, **chosen))


def test_appending_to_a_branch_leaves_the_parent_log_unchanged(log: EventLog) -> None:
    log.append(drafts(3), at=1)
    before = log.head()

    branch = Branch(log, 2)
    _commit(branch, EventBatch(drafts=[draft("x")], at=2))

    assert log.head() == before
    assert [event.position for event in branch.read(2)] == [3]
    assert list(branch.read()) != list(log.read())


def test_a_transaction_of_a_branch_checks_the_position_and_is_all_or_nothing(log: EventLog) -> None:
    def append_twice_at(position: int) -> None:
        with branch.transaction() as pending:
            assert [event.position for event in branch.read(1)] == [2, 3]
            for name in "yz":
                pending.append(EventBatch(drafts=[draft(name)], at=3, expected=position))

    log.append(drafts(2), at=1)
    branch = Branch(log, 2)
    _commit(branch, EventBatch(drafts=[draft("x")], at=2, expected=2))

    with pytest.raises(PositionConflict):
        _commit(branch, EventBatch(drafts=[], at=3, expected=2))
    with pytest.raises(PositionConflict):
        append_twice_at(3)
    assert _commit(branch, EventBatch(drafts=[draft("y")], at=3, expected=3)).last == 4
    assert [event.position for event in branch.history("Pod/default/y")] == [4]


def test_branch_does_not_inherit_idempotency_keys_of_its_parent(log: EventLog) -> None:
    log.append([draft("a")], at=1, idempotency_key="k")

    assert _commit(Branch(log, 1), EventBatch(drafts=[draft("b")], at=1, idempotency_key="k")).first == 2


def test_branching_at_a_position_past_the_head_is_rejected(log: EventLog) -> None:
    with pytest.raises(StoreError, match="has no position 1"):
        Branch(log, 1)


def test_branch_loads_its_start_or_parent_snapshots_and_saves_none(log: EventLog) -> None:
    log.append(drafts(3), at=1)
    kept = Snapshots(log.store, log.stream, format=1)
    kept.save(1, log.events_at_positions([1])[0].hash, b"old")
    snapshots = BranchSnapshots(Branch(log, 2), b"begin", format=1)

    snapshots.save(2, b"", b"never kept")

    bodies = [found.snapshot and found.snapshot.body for found in map(snapshots.load, (None, 9, 2, 1, 0))]
    assert bodies == [b"begin", b"begin", b"begin", b"old", None]
    assert kept.positions() == [1]
