"""The cluster over time on the pages: columns and attempts that are links to their moments."""

import re
from html import unescape
from typing import NamedTuple
from urllib.parse import parse_qs, urlencode, urlsplit

import pytest

from ganger.api.pages import slider
from ganger.domain.kube.times import SECOND, truncate_to_seconds
from support.objects.build import group, node, pod
from support.running.api_world import GROUPS, NODES, PODS, Api

GANG = "/ui/namespaces/default/podgroups/g"

_LINK = re.compile(r'<a href="([^"]+)"(?: tabindex="-1"|( aria-current="time"))?><title>([^<]+)')


class Link(NamedTuple):
    to: str
    text: str
    is_shown: bool


@pytest.fixture
def waited(api: Api) -> Api:
    """A gang that is tried twice, and starts when the second node is there."""
    api.post(NODES, node("n1", gpu=8))
    api.post(GROUPS, group("g", 2))
    api.post(PODS, pod("g-0", gpu=8, group="g"), pod("g-1", gpu=8, group="g"))
    api.settle()
    api.clock.advance_to(api.clock.now() + 60 * SECOND)
    api.post(NODES, node("n2", gpu=8))
    api.settle()
    return api


def _links(api: Api, path: str) -> tuple[list[Link], list[Link]]:
    """The columns of the chart on a page, and the attempts."""
    found = [Link(unescape(to), text, bool(shown)) for to, shown, text in _LINK.findall(_text(api, path))]
    attempts = [each for each in found if "attempt" in each.text]
    return [each for each in found if each not in attempts], attempts


def _text(api: Api, path: str) -> str:
    reply = api.client.get(path)
    assert reply.status_code == 200, reply.text
    return reply.text


def test_the_present_is_the_last_column_although_the_chart_is_drawn_later(waited: Api, monkeypatch) -> None:
    waited.clock.advance_to(waited.clock.now() + 7 * SECOND + 1)
    waited.post(NODES, node("n3", gpu=8))
    window_until_now = slider.window_from_log_start_to_now

    def after_waiting_for_a_thread(cluster):
        waited.clock.advance_to(waited.clock.now() + 5 * SECOND)
        return window_until_now(cluster)

    monkeypatch.setattr(slider, "window_from_log_start_to_now", after_waiting_for_a_thread)
    columns, _ = _links(waited, "/ui")

    (shown,) = (column for column in columns if column.is_shown)
    assert shown.text.endswith("16 of 24 GPUs in use, 0 waiting")
    assert shown == columns[-1]


@pytest.mark.slow
@pytest.mark.parametrize("path", ["/ui", GANG])
def test_chart_column_links_to_its_time_and_is_highlighted_there(waited: Api, path: str) -> None:
    columns, _ = _links(waited, path)

    assert len(columns) > 10
    assert [each.is_shown for each in columns] == [False] * (len(columns) - 1) + [True]
    assert columns[-1].text.endswith("16 of 16 GPUs in use, 0 waiting")
    for column in (columns[0], columns[5], columns[-1]):
        (time,) = parse_qs(urlsplit(column.to).query)["at"]
        assert f'<time datetime="{truncate_to_seconds(time)}"' in _text(waited, column.to)
        (shown,) = [each for each in _links(waited, column.to)[0] if each.is_shown]
        assert shown.text == column.text


@pytest.mark.slow
def test_gang_attempts_are_chained_by_previous_and_next_links(waited: Api) -> None:
    _, attempts = _links(waited, GANG)

    assert [each.text.rpartition(" ")[2] for each in attempts] == ["unschedulable", "scheduled"]
    first, last = (_text(waited, each.to) for each in attempts)
    assert f'rel="next" href="{attempts[1].to}"' in first
    assert 'rel="prev"' not in first
    assert f'rel="prev" href="{attempts[0].to}"' in last
    assert 'rel="next"' not in last


def test_demand_above_capacity_is_drawn_in_full_at_a_smaller_scale(api: Api) -> None:
    api.post(NODES, node("n1", gpu=8))
    for name, gpus in (("runs", 4), ("a", 24), ("b", 20)):
        api.clock.advance_to(api.clock.now() + 60 * SECOND)
        api.post(PODS, pod(name, gpu=gpus))
        api.settle()
    text = _text(api, "/ui")

    (path,) = re.findall(r'class="requested" d="([^"]+)"', text)
    assert re.findall(r"V([\d.]+)h", path) == ["100", "75", "25", "0"]
    assert ">48<" in text
    assert "the scale is compressed above 8" in text


def test_an_empty_cluster_has_no_chart(api: Api) -> None:
    assert _links(api, "/ui") == ([], [])


def test_log_with_a_single_timestamp_shows_usage_but_no_chart(api: Api) -> None:
    api.post(NODES, node("n1", cpu="4"))

    assert _links(api, "/ui") == ([], [])
    assert "<b>0</b> of 4 cpu in use" in _text(api, "/ui")


def test_the_last_column_stays_marked_while_the_clock_runs(waited: Api) -> None:
    waited.clock.advance_to(waited.clock.now() + 1_000)
    present = _links(waited, "/ui")[0][-1]
    waited.clock.advance_to(waited.clock.now() + 1_000)

    assert _links(waited, present.to)[0][-1].is_shown


def _control(api: Api, path: str, name: str) -> str:
    """Where a link of the chart leads; empty if it is disabled."""
    (target,) = re.findall(rf'<a id="chart-{name}"(?: href="([^"]+)")?', _text(api, path))
    return unescape(target)


def _seconds(api: Api, path: str) -> tuple[int, int]:
    """The seconds of the first and the last column, which are in the first hour."""
    columns, _ = _links(api, path)
    first, last = (each.text.split(":") for each in (columns[0], columns[-1]))
    return 60 * int(first[1]) + int(first[2]), 60 * int(last[1]) + int(last[2])


@pytest.mark.slow
def test_links_zoom_and_move_the_window_within_the_log(waited: Api) -> None:
    assert not any(_control(waited, "/ui", name) for name in ("earlier", "later", "zoom-out", "reset"))
    path, seen = "/ui", []
    for name in ("zoom-in", "earlier", "earlier", "later", "zoom-out", "zoom-in", "reset"):
        path = _control(waited, path, name)
        seen.append(_seconds(waited, path))
    assert seen == [(30, 60), (15, 45), (0, 30), (15, 45), (0, 60), (30, 60), (0, 60)]


@pytest.mark.slow
def test_the_window_and_the_resource_stay_when_the_moment_changes(waited: Api) -> None:
    path = _control(waited, f"{GANG}?from=-20s&to=-0s&level=2", "of-memory")
    columns, attempts = _links(waited, path)

    assert "memory in use" in columns[0].text
    assert len(attempts) == 1
    window = urlencode({"from": "2026-01-01T00:00:40Z", "to": "2026-01-01T00:01:00Z"})
    assert all(f"level=2&{window}&resource=memory" in each.to for each in columns + attempts)
    assert '<input type="hidden" name="from" value="2026-01-01T00:00:40Z">' in _text(waited, path)


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("path", ["/ui", GANG])
@pytest.mark.parametrize("apart", [SECOND // 10, 600 * SECOND], ids=["under a second", "minutes"])
def test_chart_of_a_log_that_ended_long_ago_still_shows_each_change(api: Api, path: str, apart: int) -> None:
    api.post(NODES, node("n1", gpu=8))
    for name, gpus in (("first", 4), ("g", 8)):
        api.clock.advance_to(api.clock.now() + apart)
        api.post(GROUPS, group(name, 1))
        api.post(PODS, pod(f"{name}-0", gpu=gpus, group=name))
        api.settle()
    api.clock.advance_to(api.clock.now() + 100 * 86_400 * SECOND)

    columns, _ = _links(api, path)

    for used, waiting in ((0, 0), (4, 0), (4, 8)):
        assert sum(f"{used} of 8 GPUs in use, {waiting} waiting" in each.text for each in columns) >= 4
    assert columns[-1].is_shown
    assert api.client.get(columns[0].to).status_code == 200  # also before the gang was created


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("query", "said"),
    [
        ("from=-1s&to=-9s", "must not be before from, 2026-01-01T00:00:59Z"),
        ("resource=tpu", "no node has tpu"),
        ("to=0001-01-01T00:00:00Z", "a time after the period of the chart"),
        ("from=9999-01-01T00:00:00Z&at=1", "a time before the period of the chart"),
    ],
)
def test_invalid_chart_window_or_resource_gets_an_explanation(waited: Api, query: str, said: str) -> None:
    assert said in unescape(_text(waited, f"/ui?{query}"))
