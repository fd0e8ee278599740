"""All answers about the present count until the same time."""

import pytest

from ganger.api.pages.formatting import shorten_gpu_amounts
from ganger.domain.events import NotWatched
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.history.times.present import present_time
from ganger.record.writer import RecordWriter
from ganger.worker.clocks import SystemClock
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.running.api_world import GANGER_V1, Api
from support.running.observed import added, observed
from support.running.record_writing import NOW, seen

MINUTE = 60 * SECOND
DAY = 1440 * MINUTE
GANG = "namespaces/default/podgroups/g"
OBJECTS = [node("n", gpu=1), group("g", 1), pod("g-0", gpu=8, group="g")]


def _record_for_eight_minutes(api: Api, *, says_stop: bool = False) -> RecordWriter:
    writer = RecordWriter(api.served.requests.cluster, "uid", "scheduling")
    writer.write(list(map(seen, OBJECTS)), {"pods": "1"})
    api.clock.advance_to(NOW + 8 * MINUTE)
    stop = NotWatched(cause="stopped", kinds=("nodes", "pods"), since=api.clock.now())
    writer.write([], {"pods": "2"}, [stop] if says_stop else [])
    return writer


def _assert_answers_count(api: Api, minutes: int) -> None:
    times = {
        "why": api.get(f"{GANGER_V1}/{GANG}/why")["at"]["time"],
        "why -A": api.get(f"{GANGER_V1}/why")["at"]["time"],
        "queue": api.get(f"{GANGER_V1}/queue")["time"],
        "report": api.get(f"{GANGER_V1}/report")["until"],
        "changes": api.get(f"{GANGER_V1}/changes")["until"]["time"],
        "timeline": api.get(f"{GANGER_V1}/timeline")["moments"][-1]["time"],
    }
    counted = {name: (parse_rfc3339(time) - NOW) / MINUTE for name, time in times.items()}
    assert counted == dict.fromkeys(times, minutes)
    summary = _story_summary(api)
    assert f" {minutes}m" in summary
    assert summary in _page_text(api, f"/ui/{GANG}")
    for first_page in ("/ui?sort=gpus", "/ui"):
        assert f" {minutes}m is the longest wait" in _page_text(api, first_page)


def _story_summary(api: Api) -> str:
    """Return the summary of the gang's story, as a page words it."""
    summary = api.get(f"{GANGER_V1}/{GANG}/history?view=story")["summary"]
    return shorten_gpu_amounts(" ".join(summary.split()))


def _page_text(api: Api, path: str) -> str:
    return Page(api.client.get(path).raise_for_status().text).text


@pytest.mark.slow
def test_answers_of_a_simulation_follow_the_clock_without_new_events(api: Api) -> None:
    api.served.requests.cluster.apply(OBJECTS)
    api.settle()
    for minutes in (8, 9):
        api.clock.advance_to(NOW + minutes * MINUTE)
        _assert_answers_count(api, minutes)


def test_answers_of_a_simulation_that_is_over_end_at_its_last_event_until_it_goes_on(api: Api) -> None:
    cluster = api.served.requests.cluster
    cluster.apply(OBJECTS)
    api.settle()
    api.clock.advance_to(NOW + 8 * MINUTE)
    cluster.apply([node("without-gpus")])
    api.clock.advance_to(NOW + 3 * DAY)
    _assert_answers_count(api, 8)
    cursor = api.get(f"{GANGER_V1}/periods")["cursor"]
    assert cursor.endswith(f".{NOW + 8 * MINUTE}"), "time alone can still begin periods after the last event"

    cluster.apply([node("large", gpu=8)])
    api.settle()
    api.clock.advance_to(NOW + 3 * DAY + MINUTE)
    life = api.get(f"{GANGER_V1}/{GANG}/history?view=story")["life"]
    assert life["waitedSeconds"] == 3 * DAY // SECOND
    assert api.get(f"{GANGER_V1}/periods?cursor={cursor}")["items"][-1]["state"] == life["state"]


def test_story_on_a_page_of_the_past_counts_until_the_time_of_the_page(api: Api) -> None:
    api.served.requests.cluster.apply(OBJECTS)
    api.clock.advance_to(NOW + 5 * MINUTE)
    summary = _story_summary(api)
    api.clock.advance_to(NOW + 9 * MINUTE)
    assert " 5m" in summary
    assert summary in _page_text(api, f"/ui/{GANG}?at={rfc3339(NOW + 5 * MINUTE)}")


@pytest.mark.slow
@pytest.mark.parametrize("says_stop", [True, False], ids=["stopped", "killed"])
def test_answers_of_a_record_end_where_its_recorder_stopped_and_say_so(api: Api, says_stop: bool) -> None:
    _record_for_eight_minutes(api, says_stop=says_stop)
    api.clock.advance_to(NOW + 180 * MINUTE)
    _assert_answers_count(api, 8)
    periods = [
        f"{name}{query}"
        for name in ("report", "timeline", "changes", "rejections")
        for query in ("", "?since=1h")
    ]
    for route in ("why", f"{GANG}/why", "queue", *periods):
        answer = str(api.get(f"{GANGER_V1}/{route}"))
        assert any(f"{verb} since 2026-01-01T00:08:00Z" in answer for verb in ("recorded", "watched")), route
    assert "This may be out of date" in _page_text(api, "/ui")


@pytest.mark.parametrize(("says_stop", "seconds"), [(True, 0), (False, 9)])
def test_clock_runs_between_heartbeats_but_not_after_a_stop(api: Api, says_stop: bool, seconds: int) -> None:
    _record_for_eight_minutes(api, says_stop=says_stop)
    api.clock.advance_to(NOW + 8 * MINUTE + 9 * SECOND)
    api.served.cluster.refresh()
    assert present_time(api.served.cluster) == NOW + 8 * MINUTE + seconds * SECOND


@pytest.mark.slow
def test_present_moves_on_when_the_recorder_returns(api: Api) -> None:
    writer = _record_for_eight_minutes(api)
    api.clock.advance_to(NOW + 20 * MINUTE)
    _assert_answers_count(api, 8)
    writer.write([], {"pods": "3"})
    _assert_answers_count(api, 20)


def test_imported_record_ends_at_its_last_event_in_a_server(tmp_path) -> None:
    with observed(tmp_path, added(*OBJECTS)) as cluster:
        cluster.clock = SystemClock()
        assert present_time(cluster) == cluster.state.at
