"""Leases: one worker at a time, and none that was fenced off can do harm."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from ganger.store.engine import Store
from ganger.store.errors import LeaseHeld, StaleEpoch
from ganger.store.leases import (
    UNSETTLED,
    Lease,
    LeaseStatus,
    acquire,
    leases_of_streams_with_work,
    release,
    write_heartbeat,
)
from ganger.store.log import EventLog
from ganger.store.log_reader import LogReader
from ganger.store.verify import verify_log
from support.stores.drafts import draft
from support.stores.leasing import current_lease


def test_lease_excludes_other_holders_until_released(log: LogReader) -> None:
    store, stream = log.store, log.stream
    assert current_lease(store, stream) is None
    one = acquire(store, stream, "one")
    assert one == Lease(stream, "one", 1) == current_lease(store, stream)
    with pytest.raises(LeaseHeld, match="already has a running scheduler: one") as caught:
        acquire(store, stream, "two")
    assert caught.value.holder == "one"
    release(store, {one: UNSETTLED})
    assert current_lease(store, stream) is None
    with pytest.raises(StaleEpoch):
        log.append([draft()], at=1, epoch=one.epoch)
    two = acquire(store, stream, "two")
    assert two.epoch > one.epoch
    release(store, {one: UNSETTLED})  # long gone
    assert current_lease(store, stream) == two


def test_an_abandoned_lease_is_taken_over_once(log: LogReader) -> None:
    store, stream = log.store, log.stream
    old = acquire(store, stream, "old")
    new = acquire(store, stream, "new", abandoned=old.epoch)
    with pytest.raises(LeaseHeld, match="new"):
        acquire(store, stream, "late", abandoned=old.epoch)
    with pytest.raises(StaleEpoch):
        log.append([draft()], at=1, epoch=old.epoch)
    log.append([draft()], at=1, epoch=new.epoch)


def test_reacquiring_a_lease_invalidates_the_holders_earlier_epoch(log: LogReader) -> None:
    before = acquire(log.store, log.stream, "one")
    after = acquire(log.store, log.stream, "one")
    with pytest.raises(StaleEpoch):
        log.append([draft()], at=1, epoch=before.epoch)
    log.append([draft()], at=1, epoch=after.epoch)


def _standings(store: Store) -> dict[str, LeaseStatus]:
    return {each.stream: each for each in leases_of_streams_with_work(store)}


def test_stream_released_as_settled_becomes_unsettled_on_next_append(store: Store) -> None:
    for name in ("a", "b"):
        EventLog(store, name).append([draft()], at=1)
    assert _standings(store) == {name: LeaseStatus(name, 1, 0, None, None) for name in ("a", "b")}
    release(store, {acquire(store, "a", "me"): 1, acquire(store, "b", "me"): UNSETTLED})
    assert _standings(store).keys() == {"b"}
    EventLog(store, "a").append([draft()], at=2)
    assert _standings(store).keys() == {"a", "b"}


def test_a_heartbeat_changes_each_time_and_ends_with_the_last_lease(store: Store) -> None:
    def newest() -> int | None:
        return _standings(store)["a"].beat

    for name in ("a", "b"):
        EventLog(store, name).append([draft()], at=1)
    leases = [acquire(store, name, "me") for name in ("a", "b")]
    beats = [newest()]
    for _ in range(3):
        write_heartbeat(store, "me")
        beats.append(newest())
    assert None not in beats
    assert len(set(beats)) == 4
    release(store, {leases[1]: 1})
    assert newest() == beats[-1]
    acquire(store, "a", "you", abandoned=leases[0].epoch)
    with store.read_transaction() as connection:
        assert connection.exec_driver_sql("SELECT name FROM workers").scalars().all() == ["you"]


@pytest.mark.slow(one_in=2)
def test_racing_lease_takeovers_never_commit_an_old_epoch_after_a_new_one(log: LogReader) -> None:
    """Both take every lease for abandoned, whenever they look: commits race takeovers."""

    def fight(holder: str) -> list[tuple[int, int]]:
        own = EventLog(log.store, log.stream)
        committed: list[tuple[int, int]] = []
        for _ in range(40):
            found = current_lease(log.store, log.stream)
            with suppress(LeaseHeld, StaleEpoch):
                epoch = acquire(log.store, log.stream, holder, abandoned=found and found.epoch).epoch
                for _ in range(3):
                    place = own.append([draft(holder)], at=1, epoch=epoch)
                    committed.append((place.last, epoch))
        return committed

    with ThreadPoolExecutor(2) as pool:
        both = sorted(commit for commits in pool.map(fight, ["one", "two"]) for commit in commits)
    assert [position for position, _ in both] == list(range(1, len(both) + 1))
    epochs = [epoch for _, epoch in both]
    assert epochs == sorted(epochs)  # nothing of an older epoch lands after a newer one
    assert len(set(epochs)) > 1
    verify_log(log, deep=True)
