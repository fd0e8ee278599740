"""With one damaged event in the history, each reader gives the intact answer, or says what it has left out.

Only a question about one moment may fail, and its error says where answers are possible. After a repair,
the same server gives the intact answers again, so no cache has kept anything that rests on the damage.
"""

import csv
import html
import io
import json
import re
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from random import Random
from typing import NamedTuple

import pytest

from ganger.domain.kube.kinds import NODE, POD
from ganger.domain.kube.times import SECOND
from ganger.replay.snapshot_checker import snapshot_store_of
from ganger.report.caches import build_caches
from ganger.store.engine import open_store
from ganger.store.snapshots import Snapshots
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.commands.odd_input import ganger, no_settings
from support.objects.build import VIRTUAL_START_US, group, node, pod
from support.running.api_world import Api
from support.stores.caching import make_caches_dense
from support.stores.empty_store import open_new_store
from support.suite.rounds import rounds
from support.week.operations import LOSSES, WeekOfOperations

ROOT = Path(__file__).parents[2]
RECORDS = {
    "incident": ROOT / "examples/incidents/ran-yesterday.jsonl",
    "kueue": ROOT / "tests/data/recordings/clusters/foreign/kueue/preempted.jsonl.zst",
    "preemption": ROOT / "tests/data/recordings/preemption-takes-whole-gang.jsonl",
}
SNAPSHOT_INTERVALS = {"incident": 6, "simulation": 10, "kueue": 10, "preemption": 10, "week": 150}
OTHER_CACHES = ("report_checkpoints", "report_jobs", "samples")


class Question(NamedTuple):
    """A command line, or a path that begins with a slash. `moments` are the positions that it is about.

    The moment 0 stands for a position that the reader chooses.
    """

    text: str
    moments: tuple[int, ...] = ()


class Answer(NamedTuple):
    code: int
    text: str
    has_failed: bool


class WholeStore(NamedTuple):
    path: Path
    cluster: Cluster
    now: int


def simulate(path):
    with closing(open_new_store(path)) as store:
        clock = VirtualClock(VIRTUAL_START_US)
        cluster = Cluster.open(store, "default", clock=clock)

        def settle():
            Worker(cluster).settle(clock)
            clock.advance_to(clock.now() + 600 * SECOND)

        cluster.apply([node(f"n{number}", cpu="4") for number in range(3)])
        for number in range(5):
            name = f"g{number}"
            cluster.apply([group(name, 2), *(pod(f"{name}-{each}", cpu="3", group=name) for each in "ab")])
            settle()
            if number == 2:
                cluster.delete([(NODE, "n0")])
            if number:
                cluster.delete([(POD, f"default/g{number - 1}-{each}") for each in "ab"], grace=0)
            settle()
        cluster.delete([(NODE, "n1")])
        cluster.apply([pod("huge", cpu="9")])
        settle()


def write_store(name, path):
    if name == "simulation":
        simulate(path)
    elif name == "week":
        with closing(open_new_store(path)) as store:
            list(WeekOfOperations(store, Random(0), LOSSES[:2]).play())
    else:
        assert ganger("--store", str(path), "log", "import", str(RECORDS[name])).code == 0
    with closing(open_store(str(path), create=False)) as store:
        build_caches(store, "default")


def questions_about(cluster, jobs, random):
    first, last = sorted(random.sample(range(1, cluster.position), k=2))
    some_node = min(cluster.state.node_records)
    period = f"--since {first} --until {last}"
    texts = [
        *("changes --all --since 1", f"changes {period}", "why -A", "quota", "queue", "disagreements"),
        *("rejections -A", "rejections -A --by cause", "rejections -A --by job", f"rejections -A {period}"),
        *("timeline", f"timeline {period}", "report --by job", f"report {period}"),
        *(f"whatif --drain {some_node}", f"history node/{some_node}"),
        *("/ganger/v1/changes?since=1", "/ganger/v1/rejections?explain=true", "/ganger/v1/disagreements"),
        *("/ganger/v1/timeline?gpus=true", "/ganger/v1/report", "/ganger/v1/why"),
        *("/ui", "/ui/changes?since=1", "/ui/decisions", "/ui/report", "/ui/quota"),
    ]
    moments = [
        Question(f"diff --since {first}", (first,)),
        Question(f"/ganger/v1/diff?since={first}&until={last}", (first, last)),
        Question(f"quota --at {first}", (first,)),
        Question(f"whatif --drain {some_node} --at {last}", (last,)),
        Question(f"/ui?at={last}", (last,)),
    ]
    for kind, namespace, name in random.sample(jobs, k=min(len(jobs), 2)):
        job = f"{kind.lower()}/{name} -n {namespace}"
        path = f"namespaces/{namespace}/{kind.lower()}s/{name}"
        texts += [f"{command} {job}" for command in ("why", "history", "history --story", "timeline")]
        texts += [f"rejections {job}", f"/ui/{path}", f"/ganger/v1/{path}/why"]
        texts += [f"/ganger/v1/{path}/history", f"/ganger/v1/{path}/history?view=story"]
        moments += [Question(f"why {job} --at {last}", (last,)), Question(f"reproduce {job}", (0,))]
    return [*map(Question, texts), *moments]


class Readers:
    """The command line and a server of the store at `path`."""

    def __init__(self, path, now):
        self._path = str(path)
        self._store = open_store(self._path, create=False)
        self._api = Api(self._store)
        self._api.clock.advance_to(now)

    def close(self):
        self._api.clusters.close()
        self._store.close()

    def ask(self, question):
        if question.startswith("/"):
            reply = self._api.client.get(question)
            text = html.unescape(reply.text)
            return Answer(reply.status_code, text, reply.is_error or 'class="error"' in text)
        result = ganger("--store", self._path, *question.split())
        has_failed = bool(re.search("^error: ", result.err, re.MULTILINE))
        return Answer(result.code, " ".join((result.out + result.err).split()), has_failed)


def flip_bit(path, position):
    with closing(sqlite3.connect(path)) as connection, connection:
        [(line,)] = connection.execute("SELECT line FROM events WHERE position = ?", [position])
        flipped = bytearray(line)
        flipped[len(line) // 2] ^= 1
        connection.execute("UPDATE events SET line = ? WHERE position = ?", [bytes(flipped), position])


def keep_only_snapshots(path):
    with closing(sqlite3.connect(path)) as connection, connection:
        for table in OTHER_CACHES:
            connection.execute(f"DELETE FROM {table}")


def fault_of(question, intact, answer, position):
    """Return what is wrong with the answer of a store whose event at `position` is damaged, or None."""
    if answer == intact:
        return None
    if answer.has_failed and not intact.has_failed:
        is_later_moment = any(each >= position or not each for each in question.moments)
        return None if is_later_moment and "ganger can answer" in answer.text else "it fails"
    if not re.search(rf"position {position}\b", answer.text) or "damaged" not in answer.text:
        return "it does not name the event"
    if question.text.startswith(("changes", "disagreements")) and answer.code == 0:
        return "it says that all is well"
    return None


@pytest.fixture
def whole(name, tmp_path, monkeypatch):
    """The intact store `name`, with frequent snapshots. Commands run a minute after its last event."""
    make_caches_dense(monkeypatch, SNAPSHOT_INTERVALS[name])
    monkeypatch.setitem(Snapshots.__init__.__kwdefaults__, "spacing", SNAPSHOT_INTERVALS[name])
    path = tmp_path / "whole.db"
    with no_settings():
        write_store(name, path)
        with closing(open_store(str(path), create=False, read_only=True)) as store:
            cluster = Cluster.open(store, "default", clock=VirtualClock(0))
            now = cluster.state.at + 60 * SECOND
            monkeypatch.setattr("ganger.questions.open_cluster.SystemClock", lambda: VirtualClock(now))
            yield WholeStore(path, cluster, now)


def jobs_in(path):
    return list(csv.DictReader(io.StringIO(ganger("--store", str(path), "report", "--by=job", "-ocsv").out)))


@pytest.mark.slow
@pytest.mark.parametrize("name", list(SNAPSHOT_INTERVALS)[: rounds(1, full=5)])
def test_reader_gives_the_intact_answer_or_names_what_it_left_out(name, whole, tmp_path):
    cluster = whole.cluster
    jobs = [(row["kind"], row["namespace"], row["name"]) for row in jobs_in(whole.path)]
    newest_snapshot = snapshot_store_of(cluster.log).positions()[0]
    harmless = sorted(set(range(1, newest_snapshot + 1)) - cluster.state.needed_positions())
    random = Random(name)
    faults = []
    for position in random.sample(harmless, k=rounds(1, full=3)):
        questions = questions_about(cluster, jobs, random)
        questions = random.sample(questions, k=rounds(8, full=len(questions)))
        path = shutil.copy(whole.path, tmp_path / f"{position}.db")
        faults += faults_with_damage(path, position, questions, whole.now, has_caches=random.random() < 0.3)
    assert not faults, "\n".join(faults)


@pytest.mark.parametrize("name", ["incident"])
def test_report_continues_its_jobs_after_the_span_and_saves_nothing_of_them(whole):
    intact = jobs_in(whole.path)
    keep_only_snapshots(whole.path)
    flip_bit(whole.path, 16)  # while the first run has its nodes

    assert jobs_in(whole.path)[1:] == intact[1:]
    report = json.loads(ganger("--store", str(whole.path), "report", "-ojson").out)
    assert report["total"]["jobs"] == len(intact)
    assert report["total"]["gpuHours"] <= sum(float(job["gpu_hours"]) for job in intact)
    assert re.search(r"event at position 16, and the states between position 15 ", " ".join(report["notes"]))
    assert "ganger can answer up to position 15 " in ganger("--store", str(whole.path), "why", "--at=16").err

    flip_bit(whole.path, 16)
    assert jobs_in(whole.path) == intact


@pytest.mark.parametrize("name", ["incident"])
def test_changes_calls_nothing_harmless_after_it_has_skipped_damage(whole):
    keep_only_snapshots(whole.path)
    flip_bit(whole.path, 16)
    result = ganger("--store", str(whole.path), "changes", "--all", "--since=1", "-ojson")
    answer = json.loads(result.out)
    assert result.code != 0
    assert any("damaged event at position 16" in each for each in answer["unexamined"])
    assert not any(each["tested"] for each in answer["operations"] if not each["hurt"])


@pytest.mark.parametrize("name", ["incident"])
def test_a_server_searches_for_changes_again_after_a_repair(whole):
    questions = [Question("/ganger/v1/changes?since=1"), Question("/ui/changes?since=1")]
    assert list(faults_with_damage(whole.path, 16, questions, whole.now, has_caches=False)) == []


def faults_with_damage(path, position, questions, now, *, has_caches):
    with closing(Readers(path, now)) as readers:
        intact = {each: readers.ask(each.text) for each in questions}
    if not has_caches:
        keep_only_snapshots(path)
    flip_bit(path, position)
    with closing(Readers(path, now)) as readers:
        assert readers.ask("log verify").code == 1
        assert readers.ask("replay").code != 0
        routes = [each for each in questions if each.text.startswith("/")]
        for question in [*questions, *routes]:  # the second answer of a server comes from its caches
            answer = readers.ask(question.text)
            if fault := fault_of(question, intact[question], answer, position):
                yield f"damage at {position}, {question.text}: {fault}: {answer.text[-300:]}"
        flip_bit(path, position)
        assert readers.ask("log verify").code == 0
        for question in questions:
            if readers.ask(question.text) != intact[question]:
                yield f"damage at {position}, {question.text}: the answer differs after the repair"
