"""Times as people write them, in the zone of the machine."""

from datetime import UTC, datetime
from pathlib import Path

import click
import pytest

from ganger import open as open_cluster
from ganger.cli.options import MomentParam
from ganger.history.times.written_times import parse_human_time
from support.commands.cli_world import Ganger, MemoryCluster
from support.commands.serving import serving

INCIDENT = str(Path(__file__).parents[2] / "examples" / "incidents" / "too-few-gpus.jsonl")
NOW = datetime(2026, 12, 17, 13, 20, tzinfo=UTC)


@pytest.mark.parametrize(
    ("zone", "text", "meant"),
    [
        pytest.param("UTC", "02:00", "2026-12-17T02:00:00+00:00", id="a time"),
        pytest.param("UTC", "2:00", "2026-12-17T02:00:00+00:00", id="an hour of one digit"),
        pytest.param("UTC", "13:21", "2026-12-16T13:21:00+00:00", id="a time that is still to come today"),
        pytest.param("UTC", "13:20:00", "2026-12-17T13:20:00+00:00", id="now, with seconds"),
        pytest.param("Europe/Berlin", "02:00", "2026-12-17T01:00:00+00:00", id="another zone"),
        pytest.param("Asia/Tokyo", "today 01:00", "2026-12-16T16:00:00+00:00", id="where it is later"),
        pytest.param("Asia/Tokyo", "23:00", "2026-12-16T14:00:00+00:00", id="yesterday there"),
        pytest.param("America/Los_Angeles", "yesterday", "2026-12-16T08:00:00+00:00", id="a day"),
        pytest.param("UTC", "Yesterday 14:30", "2026-12-16T14:30:00+00:00", id="a day and a time"),
        pytest.param("UTC", "2026-12-16", "2026-12-16T00:00:00+00:00", id="a date"),
        pytest.param("UTC", "2026-12-16T02:00", "2026-12-16T02:00:00+00:00", id="without a zone"),
        pytest.param("Europe/Berlin", "2026-07-01 02:00", "2026-07-01T00:00:00+00:00", id="summer time"),
        pytest.param(
            "Europe/Berlin", "2026-10-25 02:30", "2026-10-25T00:30:00+00:00", id="a time that came twice"
        ),
        pytest.param("UTC", "2:00:05", "2026-12-17T02:00:05+00:00", id="one digit, and seconds"),
        pytest.param("UTC", "14 Jan 06:43", "2026-01-14T06:43:00+00:00", id="as on the web page"),
        pytest.param("UTC", "18 Dec", "2025-12-18T00:00:00+00:00", id="a day that is still to come"),
        pytest.param("UTC", "March 3, 2024 at 9:00", "2024-03-03T09:00:00+00:00", id="the month first"),
        pytest.param("Asia/Tokyo", "1 May 2026 06:43:10 UTC", "2026-05-01T06:43:10+00:00", id="in UTC"),
        pytest.param("UTC", " Now ", "2026-12-17T13:20:00+00:00", id="now"),
        pytest.param("UTC", "Tuesday 10:00", "2026-12-15T10:00:00+00:00", id="a weekday"),
        pytest.param("UTC", "Fri, 10:00", "2026-12-11T10:00:00+00:00", id="a short weekday"),
        pytest.param("UTC", "thursday", "2026-12-17T00:00:00+00:00", id="today's weekday"),
        pytest.param("UTC", "Thursday at 14:00", "2026-12-10T14:00:00+00:00", id="later on today's weekday"),
        pytest.param("UTC", "last Thursday 9:00", "2026-12-10T09:00:00+00:00", id="last week's"),
        pytest.param("Pacific/Auckland", "Friday 01:00", "2026-12-17T12:00:00+00:00", id="Friday there"),
        pytest.param("UTC", "2 hours ago", "2026-12-17T11:20:00+00:00", id="hours ago"),
        pytest.param("UTC", "a week ago", "2026-12-10T13:20:00+00:00", id="a week ago"),
        pytest.param("UTC", "5m ago", "2026-12-17T13:15:00+00:00", id="a short unit"),
        pytest.param("Asia/Kolkata", "2026-12-17 05:30", "2026-12-17T00:00:00+00:00", id="half an hour"),
    ],
    indirect=["zone"],
)
def test_local_time_parses_human_dates_and_times_in_the_local_zone(zone: None, text: str, meant: str) -> None:
    found = parse_human_time(text, NOW)
    assert found is not None
    assert found.astimezone(UTC).isoformat() == meant


@pytest.mark.parametrize("text", ["120", "-2h", "2026-12-17T02:00:00Z", "soon", "", "tomorrow", "2 pm"])
def test_local_time_returns_none_for_positions_ages_and_other_text(text: str) -> None:
    assert parse_human_time(text, NOW) is None


@pytest.mark.parametrize(
    ("text", "told"),
    [
        pytest.param("25:00", "'25:00': ", id="no such hour"),
        pytest.param("2026-02-30", "'2026-02-30': ", id="no such day"),
        pytest.param("0001-01-01", "out of range", id="no such year"),
        pytest.param("tomorrow", "must be a position", id="another word"),
    ],
)
def test_time_option_rejects_impossible_and_unknown_times(text: str, told: str) -> None:
    with pytest.raises(click.BadParameter, match=told):
        MomentParam().convert(text, None, None)


@pytest.mark.parametrize(
    ("written", "exact"),
    [(" 20 ", "20"), (" 20m ", "20m"), (" 2026-03-02T10:15:00Z\n", "2026-03-02T10:15:00Z"), ("now", "0s")],
)
def test_at_takes_now_and_spaces_around_a_moment(ganger: Ganger, written: str, exact: str) -> None:
    found, expected = (
        ganger("queue", "-o", "json", "--at", each, "-f", INCIDENT) for each in (written, exact)
    )
    assert (found.code, found.out) == (0, expected.out)


@pytest.mark.parametrize("zone", ["Europe/Berlin"], indirect=True)
def test_at_with_a_local_time_prints_the_assumed_time_zone(
    ganger: Ganger, memory_cluster: MemoryCluster, zone: None
) -> None:
    told = ganger("get", "pods", "--at", "2026-01-01 01:01", "-o", "name")
    assert told.err == "2026-01-01 01:01 is 2026-01-01 01:01 CET\n"
    assert "pod/trainer-0" in told.out
    assert ganger("get", "pods", "--at", "2025-12-31").err.endswith(
        "error: 2025-12-30T23:00:00Z is before the log begins, at 2026-01-01T00:00:00Z\n"
    )


def test_a_local_time_in_the_future_is_refused(ganger: Ganger, memory_cluster: MemoryCluster) -> None:
    result = ganger("get", "pods", "--at", "2999-01-01 02:00")
    assert (result.code, "is in the future" in result.err) == (2, True)


SAME_MOMENTS = {
    "19:15": "2026-03-02T10:15:00Z",
    "today 19:15": "2026-03-02T10:15:00Z",
    "Monday 19:15": "2026-03-02T10:15:00Z",
    "2 Mar 10:15 UTC": "2026-03-02T10:15:00Z",
    "20 minutes ago": "20m",
}
"""For the incident, as a user in Tokyo writes them."""

QUESTIONS = (
    "why -A -o json --at",
    "queue -o json --at",
    "get pods -A --at",
    "history pg/research/llama-pretrain --until",
    "rejections -A -o json --since",
    "rejections -A -o json --until",
    "report -o json --since",
    "timeline -o json --until",
    "diff -o json --since",
    "whatif --cordon a100-1 --at",
    "log export --since",
    "log export --until",
)


def assert_same_answers(ganger: Ganger, question: str, *source: str) -> None:
    for written, exact in SAME_MOMENTS.items():
        expected = ganger(*question.split(), exact, *source)
        assert expected.out, expected.err
        result = ganger(*question.split(), written, *source)
        assert result.out == expected.out, (question, written, result.err)
        assert result.err.count(" JST") == (":" in written)


@pytest.mark.slow(ci_one_in=5)
@pytest.mark.parametrize("question", [*QUESTIONS, "replay --until"])
@pytest.mark.parametrize("zone", ["Asia/Tokyo"], indirect=True)
def test_times_count_from_the_end_of_a_file(ganger: Ganger, zone: None, question: str) -> None:
    assert_same_answers(ganger, question, "--from" if question.startswith("whatif") else "-f", INCIDENT)


@pytest.mark.slow
@pytest.mark.parametrize("zone", ["Asia/Tokyo"], indirect=True)
def test_times_count_from_the_end_of_a_served_file(ganger: Ganger, folder: Path, zone: None) -> None:
    with serving(folder, "-f", INCIDENT) as server:
        for question in QUESTIONS:
            assert_same_answers(ganger, question, "--server", server.url)
        assert server.get("/ganger/v1/queue?at=10:15")["time"].startswith("2026-03-02T10:15:00")
        assert server.get("/ganger/v1/rejections?since=2026-03-02&until=2026-03-03")["items"]
        assert not server.get("/ganger/v1/rejections?until=2026-03-02")["items"]


@pytest.mark.parametrize("zone", ["Asia/Tokyo"], indirect=True)
def test_times_count_from_the_end_of_a_file_in_python(zone: None) -> None:
    with open_cluster(INCIDENT) as cluster:
        for written, exact in SAME_MOMENTS.items():
            assert cluster.report(since=written) == cluster.report(since=exact)
            assert cluster.replay(until=written) == cluster.replay(until=exact)
