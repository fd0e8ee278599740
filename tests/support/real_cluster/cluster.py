"""A real control plane with `deploy/scheduler/` applied, and a stand-in for its kubelets."""

import json
import os
import signal
import subprocess
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from itertools import count
from pathlib import Path
from typing import Any

from ganger.testing.manifests import Manifest, pod
from support.api_servers.forwarder import Forwarder, forwarding
from support.api_servers.real_api_server import (
    TIMEOUT_S,
    Gates,
    RealApiServer,
    real_api_server,
    run_program,
    wait_until,
)
from support.api_servers.scripted_api_server import write_kubeconfig
from support.api_servers.shared_planes import shared_api_server
from support.commands.deployed import SCHEDULER, deployed
from support.commands.forking import Forked
from support.commands.serving import GANGER
from support.real_cluster.gateway import Gateway, gateway

NAME_LABEL = "pod-group.scheduling.sigs.k8s.io/name"
MINIMUM_LABEL = "pod-group.scheduling.sigs.k8s.io/min-available"

_PATHS = {
    "CronJob": "/apis/batch/v1/namespaces/default/cronjobs",
    "Job": "/apis/batch/v1/namespaces/default/jobs",
    "Pod": "/api/v1/namespaces/default/pods",
    "PodDisruptionBudget": "/apis/policy/v1/namespaces/default/poddisruptionbudgets",
    "Node": "/api/v1/nodes",
    "RuntimeClass": "/apis/node.k8s.io/v1/runtimeclasses",
    "PriorityClass": "/apis/scheduling.k8s.io/v1/priorityclasses",
}
_GATED_PATHS = {
    "CompositePodGroup": "/apis/scheduling.k8s.io/v1alpha3/namespaces/default/compositepodgroups",
    "PodGroup": "/apis/scheduling.k8s.io/v1beta1/namespaces/default/podgroups",
    "Workload": "/apis/scheduling.k8s.io/v1beta1/namespaces/default/workloads",
}
_DEPLOYED = {
    "Namespace": "/api/v1/namespaces",
    "ServiceAccount": "/api/v1/namespaces/ganger/serviceaccounts",
    "ClusterRole": "/apis/rbac.authorization.k8s.io/v1/clusterroles",
    "ClusterRoleBinding": "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
    "Deployment": "/apis/apps/v1/namespaces/ganger/deployments",
}


REFUSAL_REASONS = ("Unschedulable", "UnschedulableWithoutScaleUp", "WaitingForGang")


def gang_labels(name: str, minimum: int) -> dict[str, str]:
    return {NAME_LABEL: name, MINIMUM_LABEL: str(minimum)}


def node_of(manifest: Manifest) -> str | None:
    return manifest["spec"].get("nodeName")


def has_ended(manifest: Manifest) -> bool:
    return manifest["status"]["phase"] in ("Succeeded", "Failed")


def condition_of(manifest: Manifest, name: str = "PodScheduled") -> Manifest:
    """Empty if the Pod has no such condition."""
    return next((each for each in manifest["status"].get("conditions", ()) if each["type"] == name), {})


def is_unschedulable(manifest: Manifest) -> bool:
    return not node_of(manifest) and condition_of(manifest).get("reason") in REFUSAL_REASONS


def gangs_of(pods: dict[str, Manifest]) -> dict[str, list[Manifest]]:
    """The Pods which have the labels, by the name of their gang."""
    gangs: dict[str, list[Manifest]] = {}
    for each in pods.values():
        if name := each["metadata"].get("labels", {}).get(NAME_LABEL):
            gangs.setdefault(name, []).append(each)
    return gangs


@contextmanager
def real_cluster(folder: Path, *, controllers: str = "", gates: Gates = Gates.BETA) -> Iterator[RealCluster]:
    with real_api_server(folder, controllers=controllers, gates=gates) as server:
        yield RealCluster(server, folder)


@contextmanager
def shared_cluster(
    folder: Path, *, controllers: str = "", forked: bool = True, gates: Gates = Gates.BETA
) -> Iterator[RealCluster]:
    """For tests: the same on a shared control plane. See `forking.py` for what a fork cannot show."""
    with shared_api_server(folder, controllers=controllers, gates=gates) as server:
        yield RealCluster(server, folder, forked=forked and "GANGER" not in os.environ)


@contextmanager
def paused(process: subprocess.Popen[bytes]) -> Iterator[None]:
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


class RealCluster:
    """Nodes, and the namespace `default`. Schedulers have their logs in `folder`."""

    def __init__(self, server: RealApiServer, folder: Path, *, forked: bool = False) -> None:
        self.client = server.client
        self.gates = server.gates
        served = {kind: path for kind, path in _GATED_PATHS.items() if self.client.get(path).is_success}
        self.paths = _PATHS | served
        """By kind, as far as the server has it."""
        self._port = server.client.base_url.port or 443
        self._forked = forked
        self.folder = folder
        self._starts = count(1)
        for kind, path in _DEPLOYED.items():
            server.post(path, *deployed(kind, SCHEDULER).values())
        token = self._request("POST", f"{_DEPLOYED['ServiceAccount']}/ganger-scheduler/token", _FOR_A_DAY)
        user = {"token": token["status"]["token"]}
        self.kubeconfig = write_kubeconfig(folder, server.url, cluster=server.cluster, user=user)
        self._reached_as = {"cluster": server.cluster, "user": user}
        as_scheduler = {"Authorization": f"Bearer {user['token']}"}
        wait_until(lambda: self.client.get(_PATHS["Node"], headers=as_scheduler).is_success, "roles hold")

    @contextmanager
    def ganger(
        self,
        store: str,
        *options: str,
        through: Sequence[str] = (),
        program: Path = GANGER,
        verb: str = "schedule",
    ) -> Iterator[subprocess.Popen[bytes]]:
        """`ganger VERB`, with the token of the scheduler's service account. It is killed at the end."""
        command = [program, "--store", store, verb, "--kubeconfig", self.kubeconfig, *options]
        with (self.folder / f"ganger-{next(self._starts)}.log").open("wb") as log:
            starting = Forked if self._forked and not through else subprocess.Popen
            process = starting([*through, *command], stdout=log, stderr=log)
        try:
            yield process
        finally:
            process.kill()
            process.wait(TIMEOUT_S)

    @contextmanager
    def behind_a_gateway(self) -> Iterator[Gateway]:
        """A `ganger` that is started meanwhile reaches the server through a proxy."""
        with gateway(self.folder, self._port) as proxy, self._reached_at(proxy.url):
            yield proxy

    @contextmanager
    def behind_a_forwarder(self) -> Iterator[Forwarder]:
        """A `ganger` that is started meanwhile reaches the server as through a load balancer."""
        with forwarding(self._port) as forwarder, self._reached_at(f"https://127.0.0.1:{forwarder.port}"):
            yield forwarder

    @contextmanager
    def _reached_at(self, url: str) -> Iterator[None]:
        before, folder = self.kubeconfig, self.folder / f"port-{url.rpartition(':')[2]}"
        folder.mkdir(exist_ok=True)
        self.kubeconfig = write_kubeconfig(folder, url, **self._reached_as)
        try:
            yield
        finally:
            self.kubeconfig = before

    def notes(self) -> str:
        """All that `ganger schedule` has printed."""
        return "".join(path.read_text() for path in sorted(self.folder.glob("ganger-*.log")))

    def kube_scheduler(self) -> AbstractContextManager[subprocess.Popen[bytes]]:
        """kube-scheduler with its default profile. Its client may send as many requests as ganger's."""
        return run_program(
            self.folder,
            "kube-scheduler",
            kubeconfig=self.folder / "admin.kubeconfig",
            leader_elect=False,
            secure_port=0,
            kube_api_qps=5000,
            kube_api_burst=5000,
            **self.gates.options,
        )

    def objects(self, kind: str) -> dict[str, Manifest]:
        """By name."""
        return {each["metadata"]["name"]: each for each in self._request("GET", self.paths[kind])["items"]}

    def create(self, *manifests: Manifest) -> None:
        """Create objects with their `status`. A Node is ready at once, and a class can be used."""
        for manifest in manifests:
            kind, name = manifest["kind"], manifest["metadata"]["name"]
            self._request("POST", self.paths[kind], manifest)
            if kind == "Node":
                self.patch(kind, name, {"spec": {"taints": manifest.get("spec", {}).get("taints")}})
            elif kind == "PriorityClass":
                policy = manifest.get("preemptionPolicy", "PreemptLowerPriority")
                added = {"priority": manifest["value"], "preemptionPolicy": policy}
                self._await_admission({"priorityClassName": name}, added)
            elif kind == "RuntimeClass":
                self._await_admission(
                    {"runtimeClassName": name}, {"overhead": manifest["overhead"]["podFixed"]}
                )
            elif "status" in manifest:
                self.patch(kind, f"{name}/status", {"status": manifest["status"]})

    def _await_admission(self, given: Manifest, added: Manifest) -> None:
        """Wait until a Pod with `given` in its spec gets `added`. Admission reads classes from a cache."""

        def is_added() -> bool:
            reply = self.client.post(_PATHS["Pod"], params={"dryRun": "All"}, json=pod("probe", **given))
            return reply.is_success and added.items() <= reply.json()["spec"].items()

        wait_until(is_added, f"admission knows {given}")

    def patch(self, kind: str, name: str, changes: Manifest) -> None:
        self._request("PATCH", f"{self.paths[kind]}/{name}", changes)

    def delete(self, kind: str, name: str, **options: Any) -> None:
        self._request("DELETE", f"{self.paths[kind]}/{name}", options, may_be_gone=True)

    def clear(self, *, keep_nodes: bool = False) -> None:
        """Delete all that `create` can make."""
        for kind, path in self.paths.items():
            if kind == "PriorityClass":
                for name in self.objects(kind):
                    if not name.startswith("system-"):
                        self.delete(kind, name)
            elif kind != "Node" or not keep_nodes:
                self._request("DELETE", path, {"gracePeriodSeconds": 0, "propagationPolicy": "Background"})
        for kind in self.paths.keys() & {"Pod", *_GATED_PATHS}:
            for name in self.objects(kind):
                path = f"{self.paths[kind]}/{name}"
                self._request("PATCH", path, {"metadata": {"finalizers": None}}, may_be_gone=True)
        wait_until(lambda: not self.objects("Pod"), "all Pods are deleted")

    def act_as_kubelets(self, pods: dict[str, Manifest]) -> None:
        """Start those of `pods` which are bound, and remove those which are being deleted."""
        for name, each in pods.items():
            if node_of(each) and each["metadata"].get("deletionGracePeriodSeconds"):
                self.delete("Pod", name, gracePeriodSeconds=0)
            elif node_of(each) and each["status"]["phase"] == "Pending":
                path, running_now = f"{_PATHS['Pod']}/{name}/status", {"status": {"phase": "Running"}}
                self._request("PATCH", path, running_now, may_be_gone=True)

    def finish(self, members: list[Manifest]) -> None:
        """Let the containers of these Pods end without an error."""
        for each in members:
            path = f"{_PATHS['Pod']}/{each['metadata']['name']}/status"
            self._request("PATCH", path, {"status": {"phase": "Succeeded"}}, may_be_gone=True)

    def wait_for(self, holds: Callable[[dict[str, Manifest]], object], what: str) -> dict[str, Manifest]:
        """Act as the kubelets until `holds` for the Pods, and return those."""
        pods: dict[str, Manifest] = {}

        def is_reached() -> object:
            nonlocal pods
            self.act_as_kubelets(pods := self.objects("Pod"))
            return holds(pods)

        wait_until(is_reached, what, backs_off=True)
        return pods

    def _request(self, method: str, path: str, body: object = None, *, may_be_gone: bool = False) -> Any:
        media = "application/merge-patch+json" if method == "PATCH" else "application/json"
        content = None if body is None else json.dumps(body, default=str)
        reply = self.client.request(method, path, content=content, headers={"Content-Type": media})
        assert reply.is_success or (may_be_gone and reply.status_code == 404), reply.text
        return reply.json()


_FOR_A_DAY = {"spec": {"expirationSeconds": 86_400}}
