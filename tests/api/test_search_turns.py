"""Searches share one core with each other, and with the rest of the server."""

from collections import Counter

import pytest

from ganger.api.search_turns import LimitedThrottle, Turns


class Line:
    def __init__(self):
        self.now = 0.0
        self.turns = Turns(lambda: self.now)

    def run(self, places, seconds):
        """Return the seconds for which each reader has had the turn."""
        used = Counter()
        for _ in range(seconds):
            (running,) = filter(self.turns.has_turn, places)
            used[running.reader] += 1
            self.now += 1
            self.turns.pass_turn_if_due(running)
        return used


def test_new_search_neither_waits_for_an_old_search_nor_stops_it():
    line = Line()
    old = line.turns.enter("ada")
    line.run([old], 100)
    new = line.turns.enter("bob")
    assert line.run([old, new], 4) == {"ada": 2, "bob": 2}
    line.turns.leave(old)
    assert line.run([old, new], 2) == {"bob": 2}


def test_reader_gains_no_time_by_more_searches():
    line = Line()
    places = [line.turns.enter(reader) for reader in ("ada", "ada", "ada", "bob")]
    assert line.run(places, 60) == {"ada": 30, "bob": 30}


def test_throttle_gives_way_to_a_burst_but_stays_awake_half_of_a_long_time():
    now = [0.0]

    def sleep():
        now[0] += 0.018

    def share_awake(seconds):
        awake, ends = 0.0, now[0] + seconds
        while now[0] < ends:
            now[0] += 0.002
            awake += 0.002
            throttle.sleep_if_others_busy()
        return awake / seconds

    throttle = LimitedThrottle(sleep, lambda: now[0])
    assert share_awake(5) == pytest.approx(0.1, abs=0.01)
    assert share_awake(100) == pytest.approx(0.5, abs=0.02)
