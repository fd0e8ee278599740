"""Each question gets the same answer from a store and from a server on that store."""

import json
import re
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import httpx2
import pytest

from ganger.api.clusters import Clusters
from ganger.cli.main import run
from ganger.domain.events import NotWatched
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.record.writer import RecordWriter
from ganger.worker.clocks import SystemClock
from support.commands.cli_world import Ganger, MemoryCluster, Result, sample_cluster
from support.objects.build import group, node, pod
from support.paths import DATA
from support.running.api_world import application
from support.running.record_writing import seen
from support.running.threaded_server import listening

MINUTE = 60 * SECOND


class Source(NamedTuple):
    """A store, the time at which it is asked, and names and a moment that occur in it."""

    folder: Path
    now: int
    job: str
    pod: str
    node: str
    middle: str
    url: str = ""


def _simulated(folder: Path) -> Source:
    written = sample_cluster(folder)
    written.store.close()
    return Source(folder, written.clock.now() + MINUTE, "podgroup/big", "pod/big-0", "node/n1", "12")


def _record_with_a_gap(folder: Path) -> Source:
    log = DATA / "lives" / "gap.jsonl.zst"
    assert run(["--store", str(folder / "ganger.db"), "log", "import", str(log)]) == 0
    now = parse_rfc3339("2027-01-01T18:00:00Z")
    return Source(folder, now, "statefulset/stsshort", "pod/stsshort-2", "node/swdrain-n1", "900")


def _record_of_a_killed_recorder(folder: Path) -> Source:
    written = MemoryCluster(folder)
    writer = RecordWriter(written.cluster, "uid", "scheduling")
    first = node("n1", gpu=1)
    first["metadata"]["creationTimestamp"] = rfc3339(written.clock.now())
    writer.write([seen(first), seen(group("g", 1))], {"pods": "1"})
    broken = written.clock.now() + MINUTE
    written.clock.advance_to(broken + MINUTE)
    gap = NotWatched(cause="stopped", kinds=("nodes", "pods"), since=broken, until=written.clock.now())
    writer.write([seen(pod("g-0", gpu=8, group="g"))], {"pods": "2"}, [gap])
    written.clock.advance_to(broken + 8 * MINUTE)
    writer.write([], {"pods": "3"})
    written.store.close()
    return Source(folder, written.clock.now() + 180 * MINUTE, "podgroup/g", "pod/g-0", "node/n1", "3")


@pytest.fixture(scope="module", params=[_simulated, _record_with_a_gap, _record_of_a_killed_recorder])
def source(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Source]:
    source = request.param(tmp_path_factory.mktemp("source"))
    with (
        closing(MemoryCluster(source.folder).store) as store,
        closing(Clusters(store, "default", clock=SystemClock, work=False)) as clusters,
        listening(application(clusters, "remote")) as url,
    ):
        yield source._replace(url=url)


QUESTIONS = [
    "history {job}",
    "history {job} -o json",
    "history {job} --order newest --limit 4 -o wide",
    "history {job} --since {middle}",
    "history {job} --until {middle}",
    "history {job} --type NotWatched --type PodAdded",
    "history {job} --since 2999-01-01T00:00:00Z",
    "history {job} --until 2999-01-01T00:00:00Z",
    "history {job} --since 99999",
    "history {job} --since 2000-01-01T00:00:00Z",
    "history {job} --until 2000-01-01T00:00:00Z",
    "history {job} --since 90s",
    "history {job} --uid none",
    "history {job} --story",
    "history {job} --story --since {middle} -o json",
    "history {job} --story --since 2999-01-01T00:00:00Z",
    "history {pod}",
    "history {node}",
    "history pod/none",
    "get pods -A",
    "get nodes,podgroups -o wide",
    "get pods -o json",
    "get pods --at {middle}",
    "get events",
    "get pod/none",
    "describe {pod}",
    "describe priorityclass/system-node-critical",
    "why {job} --at 2027-01-01T17:30:00Z",
    "describe {node}",
    "describe {node} --at {middle}",
    "why {job}",
    "why {job} -o json",
    "why {pod} --level 2",
    "why {node}",
    "why pod/none",
    "why -A",
    "why -A -o json",
    "why -A --at {middle}",
    "queue -o wide",
    "quota",
    "rejections -A",
    "rejections {job} --explain -o json",
    "rejections -A --since 2999-01-01T00:00:00Z",
    "report",
    "report --since {middle} -o json",
    "report --since 2999-01-01T00:00:00Z",
    "changes --all",
    "changes --since 2999-01-01T00:00:00Z",
    "diff --from {middle}",
    "timeline",
    "timeline {job} -o json",
    "whatif --delete {node}",
    "config view",
]


def _without_the_server(result: Result, url: str) -> Result:
    """Remove what only says that a server has answered."""
    out, err = (text.replace(f" --server {url}", "") for text in (result.out, result.err))
    return Result(result.code, out, re.sub(r"^Error from server \(\w+\):", "error:", err, flags=re.MULTILINE))


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize("question", QUESTIONS)
def test_a_server_gives_the_answer_of_its_store(
    source: Source, ganger: Ganger, monkeypatch: pytest.MonkeyPatch, question: str
) -> None:
    monkeypatch.chdir(source.folder)
    monkeypatch.setattr(SystemClock, "now", lambda _: source.now)
    monkeypatch.setattr("ganger.cli.source.remote_history.LARGEST_PAGE", 5)
    words = question.format(**source._asdict()).split()

    local = ganger(*words)
    remote = _without_the_server(ganger(*words, "--server", source.url), source.url)

    assert "Usage:" not in local.err
    assert (remote.out + remote.err).splitlines() == (local.out + local.err).splitlines()
    assert remote == local


@pytest.mark.parametrize("source", [_record_of_a_killed_recorder], indirect=True)
class TestAfterTheRecorderHasStopped:
    @pytest.fixture(autouse=True)
    def _ask_three_hours_later(self, source: Source, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(SystemClock, "now", lambda _: source.now)

    def test_an_object_without_a_history_is_described(self, source: Source, ganger: Ganger) -> None:
        assert ganger.out("describe", "pc/system-node-critical", "--server", source.url).startswith("Name:")

    def test_a_history_has_the_gap(self, source: Source, ganger: Ganger) -> None:
        entries = json.loads(ganger.out("history", source.node, "-o", "json", "--server", source.url))

        assert [each["type"] for each in entries] == ["NodeAdded", "NotWatched"]

    def test_ages_end_with_the_record(self, source: Source, ganger: Ganger) -> None:
        header, row = ganger.out("get", "nodes", "--server", source.url).splitlines()

        assert row[header.index("AGE") :].split()[0] == "9m"

    @pytest.mark.parametrize("view", [[], ["--story"]])
    def test_a_period_in_the_future_is_named(self, source: Source, ganger: Ganger, view: list[str]) -> None:
        future = "2999-01-01T00:00:00Z"
        result = ganger("history", source.job, *view, "--since", future, "--server", source.url)

        assert result.code == 0
        assert f"begins in the future, at {future}" in result.err

    def test_a_wait_is_not_counted_into_the_future(self, source: Source) -> None:
        story = f"{source.url}/ganger/v1/namespaces/default/podgroups/g/history?view=story"

        assert httpx2.get(f"{story}&until=2999-01-01T00:00:00Z").json() == httpx2.get(story).json()
