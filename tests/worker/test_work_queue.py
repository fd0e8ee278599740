import threading

from hypothesis import given
from hypothesis import strategies as st

from ganger.worker.pool import WorkQueue

TIMEOUT_S = 60


class Time:
    """A steady clock that a test moves."""

    def __init__(self) -> None:
        self.now = 0.0

    def __call__(self) -> float:
        return self.now


def _drain_due(work_queue: WorkQueue[str]) -> list[str]:
    """What is due, each taken and done once."""
    taken = []
    while (item := work_queue.take(wait=False)) is not None:
        taken.append(item)
        work_queue.done(item)
    return taken


@given(st.lists(st.tuples(st.sampled_from("abc"), st.integers(0, 9))))
def test_item_is_taken_once_at_its_earliest_planned_time(plans: list[tuple[str, int]]) -> None:
    time = Time()
    work_queue = WorkQueue[str](time)
    for item, delay in plans:
        work_queue.add_after(item, delay)
    found = {}
    for time.now in range(10):
        for item in _drain_due(work_queue):
            assert item not in found
            found[item] = time.now
    assert found == {item: min(delay for each, delay in plans if each == item) for item, _ in plans}


def test_constantly_requeued_item_does_not_starve_others() -> None:
    work_queue = WorkQueue[str](Time())
    work_queue.add_after("busy")
    work_queue.add_after("other")
    taken = []
    for _ in range(4):
        item = work_queue.take(wait=False)
        assert item is not None
        taken.append(item)
        work_queue.add_after(item)
        work_queue.done(item)
    assert taken == ["busy", "other", "busy", "other"]


def test_item_in_progress_is_exclusive_and_requeued_once_when_done() -> None:
    work_queue = WorkQueue[str](Time())
    work_queue.add_after("a")
    assert work_queue.take(wait=False) == "a"
    work_queue.add_after("a")
    work_queue.add_after("a")
    assert work_queue.take(wait=False) is None
    assert not work_queue.claim("a")
    work_queue.done("a")
    assert _drain_due(work_queue) == ["a"]
    assert work_queue.claim("a")


def test_postponed_item_is_not_brought_forward_by_earlier_plan() -> None:
    time = Time()
    work_queue = WorkQueue[str](time)
    work_queue.add_after("a")
    assert work_queue.take(wait=False) == "a"
    work_queue.add_after("a")
    work_queue.postpone("a", 5)
    work_queue.done("a")
    work_queue.add_after("a", 1)
    time.now = 4
    assert _drain_due(work_queue) == []
    time.now = 5
    assert _drain_due(work_queue) == ["a"]
    work_queue.add_after("a")
    assert _drain_due(work_queue) == ["a"]


def test_superseded_plans_do_not_accumulate_in_heap() -> None:
    work_queue = WorkQueue[str](Time())
    for _ in range(1_000):
        work_queue.add_after("busy")
        assert _drain_due(work_queue) == ["busy"]
        work_queue.add_after("busy", 1_000_000)
    assert len(work_queue._heap) < 100


def test_idle_thread_takes_next_due_item_while_other_thread_is_busy() -> None:
    work_queue = WorkQueue[str]()
    slow, taken, over = threading.Event(), threading.Event(), threading.Event()

    def work() -> None:
        while (item := work_queue.take()) is not None:
            if item == "slow":
                slow.set()
                over.wait(TIMEOUT_S)
            else:
                taken.set()
            work_queue.done(item)

    threads = [threading.Thread(target=work) for _ in range(2)]
    for thread in threads:
        thread.start()
    work_queue.add_after("later", 0.2)
    work_queue.add_after("slow", 0.1)
    assert slow.wait(TIMEOUT_S)
    assert taken.wait(TIMEOUT_S)
    over.set()
    work_queue.close()
    for thread in threads:
        thread.join(TIMEOUT_S)
    assert work_queue.take() is None
