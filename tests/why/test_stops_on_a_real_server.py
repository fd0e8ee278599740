"""kube-scheduler preempts a Job twice, and kubectl drains its node. A record shows the three stops."""

import json

from ganger.testing.manifests import node, pod
from support.api_servers.real_api_server import needs_assets, wait_until
from support.commands.cli_world import Ganger
from support.real_cluster.cluster import node_of, shared_cluster
from support.real_cluster.programs import recording, run_kubectl

pytestmark = needs_assets

URGENT = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "urgent"},
    "value": 100,
}
POOLS = {"n1": "main", "n2": "main", "n3": "other"}


def job(name, **fields):
    """Return a Job whose one Pod fills a node."""
    spec = pod(name, cpu="4", restartPolicy="Never", **fields)["spec"]
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": {"template": {"spec": spec}},
    }


def add_node(real, name):
    real.create(node(name, cpu="4", labels={"pool": POOLS[name]}))


def wait_for_running_pod(real, job_name):
    def find_running(pods):
        return [
            each
            for each in pods.values()
            if each["metadata"]["labels"]["job-name"] == job_name
            and each["status"]["phase"] == "Running"
            and "deletionTimestamp" not in each["metadata"]
        ]

    (found,) = find_running(real.wait_for(find_running, f"the job {job_name} runs"))
    return found


def choose_victim(real, job_name):
    """Return the running Pod of a Job, which will be replaced at once.

    The Job controller counts the failure of a Pod with its finalizer, and backs off for 10, 20 and 40 s.
    """
    victim = wait_for_running_pod(real, job_name)
    real.patch("Pod", victim["metadata"]["name"], {"metadata": {"finalizers": None}})
    return victim


def preempt(real, job_name, preemptor, pool):
    """Let a new Job take the node of a running one, and finish. Return the stop."""
    victim = choose_victim(real, job_name)
    real.create(job(preemptor, priorityClassName="urgent", nodeSelector={"pool": pool}))
    real.finish([wait_for_running_pod(real, preemptor)])
    return "preemptedByScheduler", victim["metadata"]["name"], node_of(victim)


def drain(real, job_name):
    """Drain the node of a running Job. Return the stop."""
    victim = choose_victim(real, job_name)
    add_node(real, "n2")
    run_kubectl(real, f"kubectl drain {node_of(victim)} --grace-period=0")
    return "drained", victim["metadata"]["name"], node_of(victim)


def test_a_record_shows_two_preemptions_and_a_drain_and_a_dump_adds_no_stop(tmp_path, capsys, monkeypatch):
    ganger = Ganger(capsys, monkeypatch)
    store = str(tmp_path / "record.db")
    dump = tmp_path / "dump.json"
    with shared_cluster(tmp_path, controllers="job") as real, real.kube_scheduler(), recording(real, store):
        add_node(real, "n1")
        add_node(real, "n3")
        real.create(pod("probe"))
        wait_until(lambda: "probe" in ganger("--store", store, "get", "pods").out, "Pods are recorded")
        real.delete("Pod", "probe", gracePeriodSeconds=0)
        real.create(URGENT, job("train", nodeSelector={"pool": "main"}))
        real.create(job("train-2", nodeSelector={"pool": "other"}))
        happened = [preempt(real, "train", "hot", "main")]
        preempt(real, "train-2", "unrelated", "other")
        happened.append(preempt(real, "train", "hotter", "main"))
        happened.append(drain(real, "train"))
        wait_for_running_pod(real, "train")
        dump.write_text(run_kubectl(real, "kubectl get nodes,priorityclasses,jobs,pods,events -o json"))
        real.create(node("last"))
        wait_until(lambda: "last" in ganger("--store", store, "get", "nodes").out, "the record is current")
        wait_until(lambda: ganger("--store", store, "why", "job/train").code == 0, "the start is recorded")

    recorded = json.loads(ganger("--store", store, "why", "job/train", "-o", "json").out)["stops"]
    assert [(each["cause"], each["pod"], each["node"]) for each in recorded] == happened
    assert [each["preemptor"] for each in recorded] == ["Job/default/hot", "Job/default/hotter", None]

    rows = json.loads(ganger("--store", store, "report", "--by", "job", "-o", "json").out)["groups"]
    assert {each["name"]: each["stopsByCause"] for each in rows if each["stops"]} == {
        "train": {"preemptedByScheduler": 2, "drained": 1},
        "train-2": {"preemptedByScheduler": 1},
    }

    # The drained Pod is gone, and no Event tells of its eviction.
    dumped = json.loads(ganger("why", "job/train", "-f", str(dump), "-o", "json").out)
    assert [(each["cause"], each["pod"], each["node"]) for each in dumped["stops"]] == happened[:2]
    assert dumped["stopSummary"]["atLeast"]
    assert dumped["stopSummary"]["count"] <= len(happened)
