"""Background work gives way to a burst of other work, but does not starve under a lasting load."""

from types import SimpleNamespace

import pytest

from ganger.report import pacer


class Process:
    """Virtual clocks. The other threads use a whole core until `busy_until_s`."""

    def __init__(self, busy_until_s):
        self.now_s = self.own_s = 0.0
        self._busy_until_s = busy_until_s
        self.time = SimpleNamespace(
            monotonic=lambda: self.now_s,
            thread_time=lambda: self.own_s,
            process_time=lambda: self.own_s + min(self.now_s, self._busy_until_s),
        )

    def wait(self, seconds):
        self.now_s += seconds
        return False

    def is_set(self):
        return False


def seconds_of_work(monkeypatch, busy_until_s, until_s):
    process = Process(busy_until_s)
    monkeypatch.setattr(pacer, "time", process.time)
    paced = pacer.Pacer(process)
    while process.now_s < until_s:
        process.now_s += 0.002
        process.own_s += 0.002
        assert not paced.rest_if_due()
    return process.own_s


def test_background_work_gets_a_fifth_of_an_idle_process(monkeypatch):
    assert seconds_of_work(monkeypatch, busy_until_s=0, until_s=10) == pytest.approx(2, abs=0.01)


def test_background_work_rests_during_a_burst(monkeypatch):
    assert seconds_of_work(monkeypatch, busy_until_s=4, until_s=4) < 0.01


def test_background_work_goes_on_under_a_lasting_load(monkeypatch):
    assert seconds_of_work(monkeypatch, busy_until_s=600, until_s=600) > 0.8 * 600 / 5
