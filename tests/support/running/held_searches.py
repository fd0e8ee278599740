"""Keeps the searches of `changes` from ending, until a test lets them go."""

import threading

import pytest

from ganger.changes import listing


class HeldSearches:
    """While `holds` is set, a new search finds its victims, and then stays at 1 of 2 `last things`."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.holds = True
        self.error: Exception | None = None
        self.threads: list[threading.Thread] = []
        self._arrived = threading.Semaphore(0)
        self._released = threading.Event()
        find_victims = listing._find_victims

        def find_and_hold(period, operations, search, past):
            self.threads.append(threading.current_thread())
            released = self._released
            is_held = self.holds
            yield from find_victims(period, operations, search, past)
            if is_held:
                search.on_progress("last things", 1, 2)
                self._arrived.release()
            while is_held and not released.wait(0.005) and not search.is_late():
                search.on_progress("last things", 1, 2)
            if self.error is not None:
                raise self.error

        monkeypatch.setattr(listing, "_find_victims", find_and_hold)

    def wait_until_held(self) -> None:
        assert self._arrived.acquire(timeout=60)

    def finish(self) -> None:
        """Let all searches go, also later searches, and wait for those that have begun."""
        self.holds = False
        self._released.set()
        self._released = threading.Event()
        self.wait_until_ended()

    def wait_until_ended(self) -> None:
        for thread in self.threads.copy():
            thread.join(60)
            assert not thread.is_alive()
