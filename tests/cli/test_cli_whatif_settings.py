"""`whatif` under another setting: a configuration is no job, and earlier and later starts come first."""

import json
from pathlib import Path

import pytest
import yaml

from ganger import open as open_cluster
from ganger.domain.kube.times import SECOND
from support.commands.agent import in_process
from support.commands.cli_world import Ganger, MemoryCluster
from support.objects.build import node, pod
from support.paths import REPO
from support.running.threaded_server import serving

CONFIGURATION = {"apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration"}
MORE_NODES = ("whatif", "--at", "1", "--add-nodes", "2", "--like", "n1")


def _write_configuration(**fields: object) -> str:
    Path("config.yaml").write_text(yaml.safe_dump(CONFIGURATION | fields))
    return "config.yaml"


@pytest.fixture
def three_in_turn(folder: Path) -> MemoryCluster:
    """Three Pods come a minute apart, and run one after the other: from minute 0, 60 and 100."""
    cluster = MemoryCluster(folder).apply(node("n1", gpu=8))
    for name, gpus, minutes in (("a", 8, 60), ("b", 8, 40), ("c", 4, 10)):
        cluster.apply(pod(name, gpu=gpus, annotations={"ganger.dev/run-seconds": str(minutes * 60)})).wait(60)
    return cluster.wait(7200)


def test_a_configuration_is_no_submitted_job(three_in_turn: MemoryCluster, ganger: Ganger) -> None:
    file = _write_configuration(podMaxBackoffSeconds=20)
    assert "would not affect any job\n" in ganger.out("whatif", "--config", file)
    with serving(three_in_turn) as url:
        assert "would not affect any job\n" in ganger.out("whatif", "--config", file, "--server", url)
    with open_cluster("ganger.db") as cluster:
        assert cluster.whatif(configuration=Path(file)).same


def test_require_start_judges_only_the_job_beside_a_configuration(folder: Path, ganger: Ganger) -> None:
    file = _write_configuration(ganger={"policy": "gpu"})
    question = "whatif", "--from", str(REPO / "examples/maintenance.yaml"), "--config", file
    result = ganger(*question, "-f", str(REPO / "examples/new-job.yaml"), "--require-start")
    assert (result.code, result.out.partition(",")[0]) == (0, "Job research/sweep would start")


def test_the_largest_shift_of_a_start_comes_first(three_in_turn: MemoryCluster, ganger: Ganger) -> None:
    result = ganger(*MORE_NODES)
    assert (
        "let Pod default/c and Pod default/b start up to 1h38m earlier and move them to other nodes\n"
        in result.unwrapped
    )
    rows = [line.split()[:3] for line in result.out.splitlines() if line.startswith("Pod/")]
    assert rows == [["Pod/default/c", "1h38m", "earlier"], ["Pod/default/b", "59m", "earlier"]]
    with serving(three_in_turn) as url:
        assert ganger(*MORE_NODES, "--server", url) == result


def test_another_order_shows_which_job_gains_and_which_pays(
    three_in_turn: MemoryCluster, ganger: Ganger
) -> None:
    file = _write_configuration(ganger={"policy": "gpu", "order": "smallest", "holdAfter": "10h"})
    question = "whatif", "--at", "1", "--config", file
    assert "delay Pod default/b by 10m and let Pod default/c start 40m earlier" in ganger(*question).unwrapped
    jobs = json.loads(ganger(*question, "-o", "json").out)["jobs"]
    assert [(job["job"], job["effect"], job["startShiftUs"]) for job in jobs] == [
        ("Pod/default/b", "differs", 600 * SECOND),
        ("Pod/default/c", "differs", -2400 * SECOND),
    ]


def test_an_agent_gets_the_largest_shift_first(three_in_turn: MemoryCluster) -> None:
    with in_process(store="ganger.db") as agent:
        named = agent.ask("whatif", name="pod/b", at="2026-01-01T00:02:00Z", add_nodes=1, like="n1")
        answer = agent.ask("whatif", at="1", add_nodes=2, like="n1")
    assert "it starts 58m earlier" in named["about"]
    assert [job["startShiftUs"] // SECOND for job in answer["affected"]] == [-98 * 60, -59 * 60]


def test_a_configuration_among_the_manifests_gets_a_hint(
    three_in_turn: MemoryCluster, ganger: Ganger
) -> None:
    assert "whatif --config FILE" in ganger("whatif", "-f", _write_configuration()).err
