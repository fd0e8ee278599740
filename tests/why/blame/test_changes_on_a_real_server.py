"""kubectl stops three jobs. `why` names each change with its writer, and its command starts the job."""

import json
from datetime import UTC, datetime

from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import needs_assets, wait_until
from support.commands.cli_world import Ganger
from support.real_cluster.cluster import is_unschedulable, node_of, shared_cluster
from support.real_cluster.programs import recording, run_kubectl

pytestmark = needs_assets

CHANGES = {
    "relabelled": ("kubectl label node relabelled pool=serving --overwrite", "kubectl-label", "pool=serving"),
    "tainted": ("kubectl taint node tainted reserved=demo:NoSchedule", "kubectl-taint", "reserved=demo"),
    "closed": ("kubectl cordon closed", "kubectl", "cordoned"),
}
"""A command, its manager and a word of its description, by the name of a node, of its pool and of its Job."""


def send_heartbeats(real):
    """Report each node as ready. Otherwise the node lifecycle controller soon takes it for unreachable."""
    ready = {"type": "Ready", "status": "True", "lastHeartbeatTime": datetime.now(UTC).isoformat()}
    for name in CHANGES:
        real.patch("Node", f"{name}/status", {"status": {"conditions": [ready]}})


def tainted_nodes(real):
    return {name for name, each in real.objects("Node").items() if each["spec"].get("taints")}


def job_in_pool(name):
    spec = pod(name, cpu="1", nodeSelector={"pool": name}, restartPolicy="Never")["spec"]
    template = {"spec": spec}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": {"template": template},
    }


def bound_nodes(pods):
    return set(filter(None, map(node_of, pods.values())))


def test_why_names_each_change_and_its_writer_and_its_command_starts_the_job(tmp_path, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)
    store = str(tmp_path / "record.db")

    def ask(*words):
        return ganger("--store", store, *words).out

    def wait_for_record(kind, names):
        wait_until(lambda: all(name in ask("get", kind) for name in names), f"the {kind} are recorded")

    def undo_change(name):
        _, writer, word = CHANGES[name]
        answer = json.loads(ask("why", f"job/{name}", "-o", "json"))
        (change,) = answer["changes"]
        assert (change["object"], change["writer"]) == (f"Node/{name}", writer)
        assert word in change["text"]
        (command,) = next(
            remedy["commands"]
            for remedy in answer["wouldHelp"]
            if remedy["commands"] and change["object"] in remedy["subjects"]
        )
        text = ask("why", f"job/{name}")
        assert f"by {writer}:" in text
        assert command in text
        assert name not in bound_nodes(real.objects("Pod"))
        run_kubectl(real, command)
        real.wait_for(lambda pods: name in bound_nodes(pods), f"the job {name} is bound")

    with (
        shared_cluster(tmp_path, controllers="job,nodelifecycle") as real,
        real.kube_scheduler(),
        recording(real, store),
    ):
        real.create(*(node(name, labels={"pool": name}) for name in CHANGES))
        send_heartbeats(real)
        wait_for_record("nodes", CHANGES)
        for command, _, _ in CHANGES.values():
            run_kubectl(real, command)
        wait_until(lambda: tainted_nodes(real) == {"tainted", "closed"}, "a taint follows the cordon")
        real.create(*map(job_in_pool, CHANGES))
        pods = real.wait_for(
            lambda pods: sum(map(is_unschedulable, pods.values())) == len(CHANGES), "all Pods are refused"
        )
        wait_for_record("pods", pods)
        for name in CHANGES:
            send_heartbeats(real)
            undo_change(name)
