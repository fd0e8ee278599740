import threading

import pytest

from ganger.store.fair_lock import FairLock

TIMEOUT_S = 60


def _waiting(turns: FairLock, count: int) -> bool:
    return len(turns._queue) == count


def test_threads_acquire_the_lock_in_fifo_order() -> None:
    turns = FairLock()
    order: list[int] = []

    def take(number: int) -> None:
        with turns:
            assert turns.is_locked
            order.append(number)

    threads = [threading.Thread(target=take, args=(number,)) for number in range(8)]
    with turns:
        for count, thread in enumerate(threads, start=1):
            thread.start()
            while not _waiting(turns, count):
                pass
    for thread in threads:
        thread.join(TIMEOUT_S)
    assert order == list(range(8))
    assert not turns.is_locked


def test_thread_that_reacquires_at_once_queues_behind_waiting_threads() -> None:
    turns = FairLock()
    order: list[str] = []

    def take() -> None:
        with turns:
            order.append("other")

    thread = threading.Thread(target=take)
    with turns:
        thread.start()
        while not _waiting(turns, 1):
            pass
    with turns:
        order.append("again")
    thread.join(TIMEOUT_S)
    assert order == ["other", "again"]


def test_lock_is_reentrant_for_its_owner() -> None:
    turns = FairLock()
    done = threading.Event()
    with turns:
        with turns:
            pass
        thread = threading.Thread(target=lambda: [turns.acquire(), done.set(), turns.release()])
        thread.start()
        while not _waiting(turns, 1):
            pass
        assert not done.is_set(), "still held once"
    thread.join(TIMEOUT_S)
    assert done.is_set()


def test_release_by_a_non_owner_raises_runtime_error() -> None:
    with pytest.raises(RuntimeError, match="only the thread that has the lock"):
        FairLock().release()
