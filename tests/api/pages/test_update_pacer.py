"""The updates of open pages take turns, and rest while the log grows."""

import asyncio
from itertools import count

import pytest
from fastapi import Request

from ganger.api.access import ACCESS_KEY, UNRESTRICTED
from ganger.api.pages import update_pacer
from ganger.api.pages.update_pacer import UpdatePacer


async def _update(pacer: UpdatePacer, kind: str) -> None:
    request = Request({"type": "http", ACCESS_KEY: UNRESTRICTED}, asyncio.Queue().get)
    async with pacer.turn(request, kind):
        await asyncio.sleep(0.001)


@pytest.fixture(autouse=True)
def _with_long_rests(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(update_pacer, "REST_FACTOR", 10**9)
    monkeypatch.setattr(update_pacer, "MAX_REST_S", 3600)


def test_while_the_log_grows_an_update_waits_only_for_those_of_its_kind() -> None:
    async def play() -> None:
        pacer = UpdatePacer(count().__next__)
        searches = [asyncio.create_task(_update(pacer, "parts")) for _ in range(20)]
        await searches[0]
        await _update(pacer, "answer")
        done, _ = await asyncio.wait(searches, timeout=0.3)
        assert done == {searches[0]}

    asyncio.run(play())


def test_no_update_waits_once_the_log_is_quiet(monkeypatch: pytest.MonkeyPatch) -> None:
    async def play() -> None:
        pacer = UpdatePacer(lambda: 7)
        await _update(pacer, "parts")
        monkeypatch.setattr(update_pacer, "REST_FACTOR", 1)  # the hour of rest has begun
        await asyncio.wait_for(_update(pacer, "parts"), 60)

    monkeypatch.setattr(update_pacer, "QUIET_S", 0.01)
    asyncio.run(play())
