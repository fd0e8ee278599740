"""A script stops jobs at random. `why`, the story and `report` must tell what its diary says."""

import json
import re
from collections import Counter
from contextlib import closing
from itertools import product
from pathlib import Path
from random import Random
from typing import NamedTuple

import pytest

from support.commands.cli_world import Ganger
from support.stopped_jobs.cluster import START_S, PlayedCluster, seconds_of, timestamp
from support.stopped_jobs.jobs import PlayedJob
from support.stopped_jobs.script import KINDS, play
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds

pytestmark = pytest.mark.slow(one_in=6)

CASES = list(product(range(rounds(1, full=20)), KINDS))
VAGUER_CAUSES = {
    "drained": {"evicted"},
    "scaledDown": {"evicted"},
    "nodeLost": {"evicted"},
    "probeFailed": {"containerFailed"},
}
"""What a dump may say instead, since it lacks the past of the nodes, and old Events."""
CASCADE_S = 50
"""The longest time from the end of a first member to that of its last peer."""


class Played(NamedTuple):
    store: Path
    dump: Path
    deleted: PlayedJob
    jobs: list[PlayedJob]
    end: int


@pytest.fixture(scope="module", params=CASES, ids=lambda case: f"{case[1].__name__}-{case[0]}")
def played(request, tmp_path_factory):
    seed, kind = request.param
    folder = tmp_path_factory.mktemp(f"{kind.__name__}-{seed}-")
    with closing(open_new_store(folder / "record.db")) as store:
        cluster = PlayedCluster(store, Random(f"{kind.__name__}-{seed}"))
        deleted, *jobs = play(cluster, kind)
    (folder / "dump.json").write_text(json.dumps(cluster.dump()))
    return Played(folder / "record.db", folder / "dump.json", deleted, jobs, cluster.now)


@pytest.fixture
def ask(capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)

    def answer_as_json(*words, code=0):
        result = ganger(*map(str, words), "-n", "team", "-o", "json")
        assert result.code == code, result.err
        return json.loads(result.out)

    return answer_as_json


def target_of(job):
    return f"{job.manifest['kind'].lower()}/{job.name}"


def assert_stops_match_diary(stops, job):
    told = [(seconds_of(each["time"]), each["cause"], each["preemptor"]) for each in stops]
    assert told == [(each.at, each.cause, each.preemptor) for each in job.diary], job.name
    for stop, entry in zip(stops, job.diary, strict=True):
        assert (stop["pod"], stop["node"]) in entry.first_pods.items()
    assert [each["ranSeconds"] for each in stops] == [each.ran_for for each in job.diary], job.name


def test_why_lists_the_stops_of_the_diary(played, ask):
    for job in played.jobs:
        assert_stops_match_diary(ask("--store", played.store, "why", target_of(job))["stops"], job)


def test_why_says_after_which_stop_a_job_waits(played, ask):
    for job in played.jobs:
        for count, entry in enumerate(job.diary, 1):
            if entry.waited:
                moment = timestamp(entry.at + entry.waited - 1)
                answer = ask("--store", played.store, "why", target_of(job), "--at", moment, code=1)
                assert len(answer["stops"]) == count, (job.name, moment)
                assert answer["stops"][-1]["cause"] == entry.cause, (job.name, moment)
                assert answer["stopSummary"]["isLastTold"], (job.name, moment)


def test_the_story_has_the_stops_and_the_waits_of_the_diary(played, ask):
    for job in played.jobs:
        story = ask("--store", played.store, "history", target_of(job), "--story")
        assert_stops_match_diary(story["stops"], job)
        assert waited_seconds(story["summary"]) == sum(each.waited for each in job.diary), story["summary"]


def waited_seconds(summary):
    """Return the sum of the waits that the summary of a story gives."""
    durations = "".join(re.findall(r"waited (?:at least )?(\w+)", summary))
    units = {"h": 3600, "m": 60, "s": 1}
    return sum(int(number) * units[unit] for number, unit in re.findall(r"(\d+)([hms])", durations))


def test_the_report_sums_up_the_diary(played, ask):
    window = "--since", timestamp(START_S), "--until", timestamp(played.end)
    groups = ask("--store", played.store, "report", "--by", "job", *window)["groups"]
    rows = {(each["name"], seconds_of(each["created"])): each for each in groups}
    for job in (played.deleted, *played.jobs):
        row = rows.pop((job.name, job.created))
        assert row["stopsByCause"] == Counter(each.cause for each in job.diary), job.name
        waited_hours = sum(each.waited for each in job.diary) / 3600
        assert row["waitAfterStopsHours"] == pytest.approx(waited_hours, abs=0.001), job.name
    assert not any(each["stops"] for each in rows.values())


def test_a_dump_gives_no_stop_that_did_not_happen(played, ask):
    for job in played.jobs:
        answer = ask("why", target_of(job), "-f", played.dump)
        untold = list(job.diary)
        for stop in answer["stops"]:
            entry = next(
                (each for each in untold if 0 <= seconds_of(stop["time"]) - each.at <= CASCADE_S), None
            )
            assert entry, (job.name, stop)
            untold.remove(entry)
            assert stop["preemptor"] in (None, entry.preemptor)
            is_consequence = stop["cause"] == job.consequence
            if not is_consequence:
                assert stop["cause"] in {entry.cause, *VAGUER_CAUSES.get(entry.cause, ())}, job.name
                assert stop["pod"] in (None, *entry.first_pods)
        if summary := answer.get("stopSummary"):
            assert summary["atLeast"]
            assert summary["count"] <= len(job.diary), job.name
