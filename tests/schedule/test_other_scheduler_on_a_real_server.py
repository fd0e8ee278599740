"""`ganger schedule` beside the real kube-scheduler, which binds the Pods of a real DaemonSet."""

import json
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from ganger.cli.main import run
from ganger.testing.manifests import Manifest, node, pod, priority_class
from support.api_servers.real_api_server import needs_assets, wait_until
from support.real_cluster.cluster import (
    RealCluster,
    condition_of,
    gang_labels,
    is_unschedulable,
    node_of,
    paused,
    shared_cluster,
)

pytestmark = needs_assets

DAEMON_SETS = "/apis/apps/v1/namespaces/default/daemonsets"


@pytest.fixture
def cluster(tmp_path) -> Iterator[RealCluster]:
    with shared_cluster(tmp_path, controllers="daemonset") as made:
        made.create(node("n0", cpu="96"), node("n1", cpu="96"), priority_class("agents", 1000))
        yield made


@contextmanager
def scheduling(cluster: RealCluster, policy: str) -> Iterator[str]:
    """Run `ganger schedule`, and yield its store, which must replay in the end."""
    store = str(cluster.folder / "ganger.db")
    with cluster.ganger(store, "--policy", policy):
        cluster.create(pod("probe", schedulerName="ganger"))
        cluster.wait_for(lambda pods: node_of(pods["probe"]), "ganger schedules")
        cluster.delete("Pod", "probe", gracePeriodSeconds=0)
        yield store
    assert "Traceback" not in cluster.notes()
    assert run(["--store", store, "replay"]) == 0


def roll_out(cluster: RealCluster, cpu: int) -> None:
    labels = {"app": "agent"}
    spec = pod("agent", cpu=str(cpu), priorityClassName="agents")["spec"]
    daemon_set = {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": "agent"},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": spec},
        },
    }
    cluster.client.patch(
        f"{DAEMON_SETS}/agent",
        params={"fieldManager": "test"},
        content=json.dumps(daemon_set),
        headers={"Content-Type": "application/apply-patch+yaml"},
    ).raise_for_status()


def gang(name: str, cpu: int) -> list[Manifest]:
    labels = gang_labels(name, 2)
    return [pod(f"{name}-{n}", cpu=str(cpu), labels=labels, schedulerName="ganger") for n in (0, 1)]


def named(pods: dict[str, Manifest], prefix: str) -> list[Manifest]:
    return [each for name, each in pods.items() if name.startswith(prefix)]


def wait_for_agents(cluster: RealCluster, cpu: int, *, bound: bool) -> None:
    def summarize(agent: Manifest) -> tuple[str, bool]:
        return agent["spec"]["containers"][0]["resources"]["requests"]["cpu"], bool(node_of(agent))

    wanted = [(str(cpu), bound)] * 2
    cluster.wait_for(lambda pods: list(map(summarize, named(pods, "agent"))) == wanted, f"agents: {wanted}")


def nodes_after_decision(cluster: RealCluster, name: str) -> set[str | None]:
    pods = cluster.wait_for(
        lambda pods: all(node_of(each) or is_unschedulable(each) for each in named(pods, name)),
        f"{name} is bound or refused",
    )
    return set(map(node_of, named(pods, name)))


@pytest.mark.parametrize("policy", ["gpu", "kube-scheduler"])
def test_room_is_left_for_a_daemon_set_while_its_scheduler_is_paused_in_a_rollout(cluster, policy, capsys):
    with cluster.kube_scheduler() as kube_scheduler, scheduling(cluster, policy) as store:
        roll_out(cluster, cpu=2)
        wait_for_agents(cluster, cpu=2, bound=True)
        with paused(kube_scheduler):
            roll_out(cluster, cpu=6)
            wait_for_agents(cluster, cpu=6, bound=False)
            cluster.create(*gang("large", 92))
            assert nodes_after_decision(cluster, "large") == {None}
            agents = [each["metadata"]["name"] for each in named(cluster.objects("Pod"), "agent")]
            assert (
                run(["why", "podgroup/large", "--kubeconfig", str(cluster.folder / "admin.kubeconfig")]) == 1
            )
            live_answer = capsys.readouterr().out
            assert run(["--store", store, "why", "podgroup/large"]) == 1
            answer = capsys.readouterr().out
            assert all(name in answer and name in live_answer for name in agents)
            assert "add 2 nodes with 98 cpu" in answer
            assert "can take the free capacity first" not in answer
            cluster.create(*gang("fitting", 90))
            assert nodes_after_decision(cluster, "fitting") == {"n0", "n1"}
        wait_for_agents(cluster, cpu=6, bound=True)
        assert not any(condition_of(each, "DisruptionTarget") for each in cluster.objects("Pod").values())


def test_the_job_for_which_kube_scheduler_preempts_a_gang_is_named(cluster, capsys):
    def verdicts_on_gang() -> set[tuple[str, str]]:
        assert run(["--store", store, "log", "export"]) == 0
        events = [json.loads(line).get("event", {}) for line in capsys.readouterr().out.splitlines()]
        verdicts = [each["payload"] for each in events if each.get("type") == "VerdictObserved"]
        return {(each["reason"], each["scheduler"]) for each in verdicts if "large" in each["subject"]}

    def names_preemptor() -> bool:
        run(["--store", store, "history", "podgroup/large", "--story"])
        return "DaemonSet agent" in " ".join(capsys.readouterr().out.replace("default/", "").split())

    with cluster.kube_scheduler(), scheduling(cluster, "gpu") as store:
        cluster.create(*gang("large", 92))
        assert nodes_after_decision(cluster, "large") == {"n0", "n1"}
        roll_out(cluster, cpu=6)
        wanted = {("PreemptionByScheduler", "default-scheduler"), ("Preempted", "default-scheduler")}
        wait_until(lambda: verdicts_on_gang() == wanted, "the log has kube-scheduler's condition and Event")
        wait_for_agents(cluster, cpu=6, bound=True)
        wait_until(names_preemptor, "the story names the preemptor")
