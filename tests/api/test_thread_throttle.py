"""A background thread gives way to the other threads of its process."""

from types import SimpleNamespace

import pytest

from ganger.api import thread_throttle


@pytest.mark.parametrize(("others_s", "sleeps"), [(0.0, 0), (0.001, 5)])
def test_low_priority_check_sleeps_only_while_other_threads_use_cpu(others_s, sleeps, monkeypatch):
    clock = SimpleNamespace(now=0.0, others=0.0, slept=[])
    times = SimpleNamespace(
        monotonic=lambda: clock.now,
        process_time=lambda: clock.others,
        thread_time=float,
        sleep=clock.slept.append,
    )
    monkeypatch.setattr(thread_throttle, "time", times)
    priority = thread_throttle.ThreadThrottle()
    for _ in range(10):
        clock.now, clock.others = clock.now + 0.0015, clock.others + others_s
        priority.sleep_if_others_busy()
    assert len(clock.slept) == sleeps
