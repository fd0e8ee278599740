"""The commands of tested remedies start the jobs of the reports, on a real control plane."""

import gzip
import json
import os
import subprocess
from contextlib import contextmanager
from copy import deepcopy

import pytest

from ganger.testing.manifests import pod
from support.api_servers.real_api_server import ASSETS, needs_assets, wait_until
from support.api_servers.shared_planes import shared_api_server
from support.commands.cli_world import Ganger
from support.questions.asking import REPORTS

WITH_COMMANDS = [
    "fragmented",
    "autoscaler-at-max",
    "cpu-leftovers",
    "no-service-account",
    "pod-security",
    "quota-half-created",
    "suspended",
    "two-half-started",
    "control-affinity-retired",
    "label-retired",
]
WITH_COMMANDS_FOR_KUEUE = [
    "kueue-evicted-keeps-quota",
    "kueue-evicted-keeps-quota-self",
    "kueue-priority-no-preemption",
]
"""Kueue does not run on the control plane of the tests."""
PATHS = {
    "PriorityClass": "/apis/scheduling.k8s.io/v1/priorityclasses",
    "Node": "/api/v1/nodes",
    "Pod": "/api/v1/namespaces/{}/pods",
    "LimitRange": "/api/v1/namespaces/{}/limitranges",
    "ResourceQuota": "/api/v1/namespaces/{}/resourcequotas",
    "Job": "/apis/batch/v1/namespaces/{}/jobs",
    "PyTorchJob": "/apis/kubeflow.org/v1/namespaces/{}/pytorchjobs",
}
"""In the order of creation. A Job adopts its Pods, so they are on the nodes of the report."""
HOSTNAME = "kubernetes.io/hostname"
ANY_FIELDS = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
PYTORCH_JOBS = {
    "metadata": {"name": "pytorchjobs.kubeflow.org"},
    "spec": {
        "group": "kubeflow.org",
        "scope": "Namespaced",
        "names": {"kind": "PyTorchJob", "plural": "pytorchjobs"},
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": ANY_FIELDS}],
    },
}


@pytest.fixture
def report(tmp_path, capsys, monkeypatch):
    def read(name):
        """The objects of a report, the job that is asked about, and the commands of each tested remedy."""
        dump = tmp_path / f"{name}.json"
        dump.write_bytes(gzip.decompress((REPORTS / name / "cluster.json.gz").read_bytes()))
        ask = json.loads((REPORTS / name / "case.json").read_text())["ask"]
        _, out, _ = Ganger(capsys, monkeypatch)(
            "why", *ask, "-f", str(dump), "--deadline", "60", "-o", "json"
        )
        answer = json.loads(out)
        remedies = [each["commands"] for each in answer["wouldHelp"] if each["proved"] and each["commands"]]
        return json.loads(dump.read_text())["items"], answer["job"], remedies

    return read


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    folder = tmp_path_factory.mktemp("plane")
    controllers = "job,garbagecollector,resourcequota,serviceaccount"
    with shared_api_server(folder, controllers=controllers, scheduler=True) as server:
        server.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", PYTORCH_JOBS)
        jobs = PATHS["PyTorchJob"].format("default")
        wait_until(lambda: server.client.get(jobs).is_success, "PyTorchJobs are served")
        yield server, folder


@pytest.mark.slow(one_in=9)
@pytest.mark.parametrize("name", sorted(each.name for each in REPORTS.glob("*/")))
def test_with_commands_lists_exactly_the_reports_with_remedy_commands(name, report):
    assert bool(report(name)[2]) == (name in WITH_COMMANDS + WITH_COMMANDS_FOR_KUEUE)


@pytest.mark.slow(one_in=8, ci_one_in=5)
@needs_assets
@pytest.mark.parametrize("name", WITH_COMMANDS)
def test_running_commands_of_tested_remedy_gets_job_bound(name, report, plane):
    server, folder = plane
    objects, job, remedies = report(name)
    shell = {
        "HOME": str(folder),
        "KUBECONFIG": str(folder / "admin.kubeconfig"),
        "PATH": f"{ASSETS}{os.pathsep}{os.environ['PATH']}",
    }
    assert remedies
    for commands in remedies:
        with rebuilt(server, objects, job["namespace"]):
            wait_until(lambda: is_blocked(server, job), "the job is held")
            assert not is_bound(server, job)
            for command in commands:
                subprocess.run(["sh", "-c", command], env=shell, check=True)
            wait_until(lambda: is_bound(server, job), f"{commands} have started the job")


@contextmanager
def rebuilt(server, objects, namespace):
    client, paths = server.client, {kind: path.format(namespace) for kind, path in PATHS.items()}
    own = next(
        each for each in objects if (each["kind"], each["metadata"]["name"]) == ("Namespace", namespace)
    )
    applied = {"Content-Type": "application/apply-patch+yaml"}
    path = f"/api/v1/namespaces/{namespace}"
    client.patch(f"{path}?fieldManager=test&force=true", json=as_new(own), headers=applied).raise_for_status()
    wait_until(lambda: client.get(f"{path}/serviceaccounts/default").is_success, "there is a ServiceAccount")
    for kind, path in paths.items():
        some = [each for each in objects if each["kind"] == kind]
        bound = [each for each in some if "nodeName" in each.get("spec", {})]
        for each in bound + [each for each in some if each not in bound]:
            if (name := each["metadata"]["name"]).startswith("system-"):
                continue
            server.post(path, as_new(each))
            if each in bound[-1:]:
                wait_until_the_scheduler_counts(server, namespace, name)
            elif kind == "Node":  # without the taint not-ready
                merge(client, f"{path}/{name}", {"spec": {"taints": each["spec"].get("taints")}})
            elif kind == "ResourceQuota":
                wait_until(lambda at=f"{path}/{name}": client.get(at).json()["status"], "the quota counts")
    try:
        yield
    finally:
        for path in reversed(paths.values()):
            client.delete(path, params={"propagationPolicy": "Background"})
        wait_until(lambda: not items(server, paths["Pod"]), "the Pods are gone")


def wait_until_the_scheduler_counts(server, namespace, name):
    """kube-scheduler 1.34 handles bound and pending Pods in two goroutines, so a pending Pod can overtake.

    A Pod that needs the bound Pod `name` beside it gets a node only once the scheduler counts that Pod.
    """
    labels = {"counted": name}
    merge(server.client, f"{PATHS['Pod'].format(namespace)}/{name}", {"metadata": {"labels": labels}})
    term = {"labelSelector": {"matchLabels": labels}, "namespaces": [namespace], "topologyKey": HOSTNAME}
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    path = PATHS["Pod"].format("default")
    server.post(path, pod("probe", affinity=affinity, tolerations=[{"operator": "Exists"}]))
    wait_until(lambda: "nodeName" in server.client.get(f"{path}/probe").json()["spec"], "the probe is bound")
    server.client.delete(f"{path}/probe", params={"gracePeriodSeconds": 0}).raise_for_status()


def as_new(saved):
    """`saved` as its user would create it. Its Pods need no kubelet to end."""
    new = deepcopy(saved)
    new["metadata"] = {key: new["metadata"].get(key) for key in ("name", "labels", "annotations")}
    if new["kind"] != "Node":
        new.pop("status", None)
    if new["kind"] == "Job":
        new["spec"]["manualSelector"] = True
        new["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = 0
    elif new["kind"] == "Pod":
        new["spec"]["terminationGracePeriodSeconds"] = 0
    return new


def merge(client, path, patch):
    client.patch(
        path, json=patch, headers={"Content-Type": "application/merge-patch+json"}
    ).raise_for_status()


def items(server, path, **params):
    return server.client.get(path, params=params).raise_for_status().json()["items"]


def pods_of(server, job):
    """There is no operator for other kinds than Job, so this also tries to make the Pod which one lacks."""
    path = PATHS["Pod"].format(job["namespace"])
    pods = [each for each in items(server, path) if each["metadata"]["name"].startswith(f"{job['name']}-")]
    if job["kind"] != "Job" and len(pods) < job["wanted"]:
        more = as_new({**pods[-1], "apiVersion": "v1", "kind": "Pod"})
        more["metadata"]["name"] = f"{job['name']}-more-{len(pods)}"
        more["spec"].pop("nodeName", None)
        reply = server.client.post(path, json=more)
        assert reply.is_success or "exceeded quota" in reply.text, reply.text
        pods += [reply.json()] if reply.is_success else []
    return pods


def is_blocked(server, job):
    """Whether the control plane has refused a Pod of the job, or has suspended it."""
    pods = pods_of(server, job)
    if job["kind"] != "Job":
        return len(pods) < job["wanted"]
    events = items(server, f"/api/v1/namespaces/{job['namespace']}/events")
    asked = server.client.get(f"{PATHS['Job'].format(job['namespace'])}/{job['name']}").json()
    uids = {each["metadata"]["uid"] for each in (asked, *pods)}
    reasons = {each["reason"] for each in events if each["involvedObject"].get("uid") in uids}
    return not reasons.isdisjoint(("FailedCreate", "FailedScheduling", "Suspended"))


def is_bound(server, job):
    wanted, pods = job["wanted"], pods_of(server, job)
    if job["kind"] == "Job":
        path = f"{PATHS['Job'].format(job['namespace'])}/{job['name']}"
        wanted = server.client.get(path).json()["spec"]["parallelism"]
    return len(pods) == wanted and all("nodeName" in each["spec"] for each in pods)
