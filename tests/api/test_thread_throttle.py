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


@pytest.mark.parametrize(
    ("busy_until_s", "slept_s"),
    [
        pytest.param(0, 0, id="not at all if the others are idle"),
        pytest.param(0.3, 0.2, id="until the others are idle"),
        pytest.param(60, 0.9, id="at most nine times the step"),
    ],
)
def test_a_thread_sleeps_after_a_long_step(busy_until_s, slept_s, monkeypatch):
    clock = SimpleNamespace(worked=0.0, slept=0.0)

    def now():
        return clock.worked + clock.slept

    def sleep(seconds):
        clock.slept += seconds

    times = SimpleNamespace(
        monotonic=now,
        process_time=lambda: clock.worked + min(now(), busy_until_s),
        thread_time=lambda: clock.worked,
        sleep=sleep,
    )
    monkeypatch.setattr(thread_throttle, "time", times)
    throttle = thread_throttle.ThreadThrottle()
    clock.worked = 0.1
    throttle.sleep_while_others_busy()
    throttle.sleep_while_others_busy()  # no step was made since the last call
    assert clock.slept == pytest.approx(slept_s, abs=0.04)
