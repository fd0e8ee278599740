"""Every command that takes a period takes `--since 2h` and `--until 1h`."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from ganger.worker.clocks import SystemClock
from support.commands.agent import in_process
from support.commands.cli_world import Ganger, MemoryCluster
from support.objects.build import node, pod
from support.running.threaded_server import serving

REMOTE = ["history no/n1", "timeline -o json", "diff", "report -o json", "log export", "changes -o json"]


@pytest.fixture
def hourly(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[MemoryCluster]:
    """A cluster with a new Pod in each of four hours. Commands have its time."""
    memory_cluster = MemoryCluster(folder).apply(node("n1", gpu=8))
    for number in range(4):
        memory_cluster.apply(pod(f"p{number}", gpu=1)).wait(3600)
    monkeypatch.setattr(SystemClock, "now", lambda _: memory_cluster.clock.now())
    yield memory_cluster
    memory_cluster.store.close()


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("line", [*REMOTE, "disagreements", "plan --workers 1 --policy gpu"])
def test_since_and_until_accept_an_age_without_a_minus_sign(
    ganger: Ganger, hourly: MemoryCluster, line: str
) -> None:
    answer = ganger(*line.split(), "--since", "2.5h", "--until", "30m")
    assert "--since" not in answer.err
    assert answer == ganger(*line.split(), "--since=-150m", "--until=-30m")
    said = ganger.error(*line.split(), "--since", "2x")
    assert "--since" in said
    assert "'2x' must be a position (120), a time" in said


@pytest.mark.slow(one_in=6)
@pytest.mark.parametrize("line", REMOTE)
def test_since_and_until_give_the_same_output_from_server_and_store(
    ganger: Ganger, hourly: MemoryCluster, line: str
) -> None:
    words = *line.split(), "--since", "150m", "--until", "30m"
    with serving(hourly) as url:
        assert ganger(*words, "--server", url).out == ganger(*words).out != ""
    assert ganger(*words).out != ganger(*line.split(), "--since", "90m").out


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("line", ["timeline -o json", "diff", "log export"])
def test_from_and_to_are_aliases_of_since_and_until(ganger: Ganger, hourly: MemoryCluster, line: str) -> None:
    answer = ganger(*line.split(), "--from", "-150m", "--to", "-30m")
    assert answer.out
    assert answer == ganger(*line.split(), "--since", "150m", "--until", "30m")


def test_mcp_report_and_history_tools_filter_by_period(hourly: MemoryCluster, folder: Path) -> None:
    with in_process(store=folder / "ganger.db") as agent:
        assert agent.ask("report", since="150m", until="30m")["total"]["jobs"] == 2
        steps = [agent.ask("history", name="node/n1", **period) for period in ({}, {"since": "150m"})]
        assert steps[0]["items"][-1]["type"] == "NodeAdded" != steps[1]["items"][-1]["type"]
        for tool in ("report", "history"):
            assert "since: '2x' must be a position" in agent.error(tool, name="node/n1", since="2x")
