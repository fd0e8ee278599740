"""`ganger schedule` on a real control plane, with the rights of deploy/scheduler/ alone."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import httpx2
import pytest

from ganger.simulate.scenarios import Scenario, find_scenarios
from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import ASSETS, needs_assets, wait_until
from support.commands.serving import GANGER
from support.paths import DATA
from support.real_cluster import two_jobs
from support.real_cluster.at_rest import open_log
from support.real_cluster.cluster import RealCluster, gang_labels, is_unschedulable, shared_cluster
from support.real_cluster.labelled import LabelledRun, obstacles

SCENARIOS = [
    each
    for each in find_scenarios([DATA / "scenarios" / "cases", DATA / "scenarios" / "conformance"])
    if not any(obstacles(each))
]


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealCluster]:
    with shared_cluster(tmp_path_factory.mktemp("real"), controllers="job") as cluster:
        yield cluster


@pytest.fixture(scope="module")
def store(shared: RealCluster) -> str:
    return str(shared.folder / "ganger.db")


@pytest.fixture(scope="module")
def log(store: str):
    with open_log(store) as opened:
        yield opened


@pytest.fixture(scope="module")
def scheduler(shared: RealCluster, store: str, log) -> Iterator[subprocess.Popen[bytes]]:
    # The scenarios expect what a simulated cluster does, and that has the policy kube-scheduler.
    with shared.ganger(store, "--policy", "kube-scheduler", "--metrics-port", "0") as process:
        # Wait until it watches. Its first list has the Pods of one second by name, and not in their order.
        shared.create(pod("first", schedulerName="ganger"))
        shared.wait_for(lambda pods: is_unschedulable(pods["first"]), "the scheduler has read the cluster")
        shared.clear()
        yield process
        assert process.poll() is None, shared.notes()
    assert "Traceback" not in shared.notes()
    replay = subprocess.run([GANGER, "--store", store, "replay"], capture_output=True, text=True, check=False)
    assert replay.returncode == 0, replay.stdout + replay.stderr


@pytest.fixture
def cluster(shared: RealCluster) -> Iterator[RealCluster]:
    yield shared
    shared.clear()


@needs_assets
def test_under_kube_scheduler_two_jobs_each_get_only_half_their_pods_bound(
    cluster: RealCluster, scheduler
) -> None:
    """ganger runs meanwhile, and leaves these Pods alone."""
    held = []
    with cluster.kube_scheduler():
        two_jobs.under_kube_scheduler(cluster, lambda _, pods: held.append(two_jobs.gpus_by_job(pods)))
    assert held == [{"red": 2, "blue": 2}] * 2


@needs_assets
def test_under_ganger_the_jobs_run_one_after_the_other(cluster: RealCluster, scheduler) -> None:
    held = []
    two_jobs.under_ganger(cluster, lambda _, pods: held.append(tuple(two_jobs.gpus_by_job(pods).values())))
    assert held in ([(0, 0), (4, 0), (0, 4), (0, 0)], [(0, 0), (0, 4), (4, 0), (0, 0)])


@needs_assets
@pytest.mark.slow(ci_one_in=18)
@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda each: each.path.stem)
def test_scenario_has_same_outcome_as_in_a_simulated_cluster(
    cluster: RealCluster, scheduler, log, scenario: Scenario
) -> None:
    """A step is meant as one batch. A run in which a busy machine has split one is of another scenario."""
    run = LabelledRun(cluster, scheduler, log)
    if (faults := run.faults(scenario)) and run.was_split:
        cluster.clear()
        faults = LabelledRun(cluster, scheduler, log).faults(scenario)
    assert faults == [], cluster.notes()


@needs_assets
def test_unschedulable_gang_shows_in_kubectl_describe_and_metrics(cluster: RealCluster, scheduler) -> None:
    members = [pod(f"big-{i}", gpu=3, labels=gang_labels("big", 2), schedulerName="ganger") for i in range(2)]
    cluster.create(node("small", gpu=4), *members)
    cluster.wait_for(lambda pods: all(map(is_unschedulable, pods.values())), "both members are refused")
    kubectl = [Path(ASSETS or "", "kubectl"), "--kubeconfig", cluster.folder / "admin.kubeconfig"]
    describe = [*kubectl, "--cache-dir", cluster.folder / "cache", "describe", "pod", "big-0"]
    cause = re.compile(r"Warning +FailedScheduling .* ganger .* Because: .*gpu")
    wait_until(lambda: cause.search(subprocess.check_output(describe, text=True)), "kubectl has the cause")
    url = re.findall(r"metrics at (\S+)", cluster.notes())[-1]
    timed = re.compile(r'podgroup_scheduling_attempt_duration_seconds_count.*"unschedulable"} [1-9]')
    wait_until(lambda: timed.search(httpx2.get(url, trust_env=False).text), "the attempt is in the metrics")
    assert 'name="ganger"} 1.0' in httpx2.get(url, trust_env=False).text
    assert "cannot write" not in cluster.notes()


def test_at_least_78_scenarios_are_runnable_on_a_control_plane() -> None:
    assert len(SCENARIOS) >= 78


def test_demo_without_server_binaries_exits_2_with_install_hint(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys
) -> None:
    monkeypatch.setattr("support.api_servers.real_api_server.ASSETS", str(tmp_path))
    assert two_jobs.main() == 2
    assert "kubernetes-server=1.34" in capsys.readouterr().err
