"""Plays the steps of a situation on a real control plane, under either scheduler."""

import json
import time
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack

from ganger.testing.manifests import Manifest, pod
from support.api_servers.real_api_server import run_program, wait_until
from support.native_gangs.outcomes import Outcome, outcome_of
from support.native_gangs.recordings import Rest, given_parts
from support.native_gangs.situations import SCHEDULER, Step
from support.real_cluster.cluster import RealCluster, condition_of, is_unschedulable

QUIET_S = 0.5
BACKOFF_S = 5
"""If no outcome is expected, a pending Pod gets so long. It is more than kube-scheduler's longest backoff."""
GIVE_UP_S = 30

_KINDS = ("PriorityClass", "Node", "Job", "Workload", "CompositePodGroup", "PodGroup", "Pod")


def kube_scheduler(cluster: RealCluster) -> AbstractContextManager[object]:
    """kube-scheduler with its default profile under ganger's name, so that both get the same objects."""
    config = {
        "apiVersion": "kubescheduler.config.k8s.io/v1",
        "kind": "KubeSchedulerConfiguration",
        "clientConnection": {"kubeconfig": str(cluster.folder / "admin.kubeconfig")},
        "leaderElection": {"leaderElect": False},
        "podMaxBackoffSeconds": 1,
        "profiles": [{"schedulerName": SCHEDULER}],
    }
    (path := cluster.folder / "kube-scheduler.json").write_text(json.dumps(config))
    return run_program(cluster.folder, "kube-scheduler", config=path, secure_port=0, **cluster.gates.options)


class RealPlay(ExitStack):
    """`scheduler` starts one, and kills it at the end of its context."""

    def __init__(self, cluster: RealCluster, scheduler: Callable[[], AbstractContextManager[object]]) -> None:
        super().__init__()
        self._cluster, self._scheduler, self._is_running = cluster, scheduler, False
        self._removed: dict[str, Manifest] = {}
        self._given = given_parts(self._objects())

    def take(self, step: Step, faults: Callable[[Outcome], list[str]] | None = None) -> Rest:
        """Make the changes, and wait for an outcome without `faults`, or for one that does not change."""
        if step.kills:
            self.close()
            self._is_running = False
        self._cluster.create(*step.created)
        for patch in step.patches:
            self._cluster.patch(*patch)
        if not self._is_running:
            self._start_scheduler()
        left = self._await_rest(step, faults)
        before, self._given = self._given, given_parts(self._objects())
        given = [each for key, each in self._given.items() if before.get(key) != each]
        victims = {
            ("Pod", name) for name, each in self._removed.items() if condition_of(each, "DisruptionTarget")
        }
        return Rest(step.name, given, sorted(before.keys() - self._given.keys() - victims), left)

    def _start_scheduler(self) -> None:
        """Wait until it has read the cluster, which shows in its refusal of a Pod."""
        self.enter_context(self._scheduler())
        self._cluster.create(pod("probe", cpu="999", schedulerName=SCHEDULER))
        wait_until(lambda: is_unschedulable(self._cluster.objects("Pod")["probe"]), "the scheduler runs")
        self._cluster.delete("Pod", "probe")
        self._is_running = True

    def _await_rest(self, step: Step, faults: Callable[[Outcome], list[str]] | None) -> Outcome:
        left, since = None, 0.0
        while True:
            self._act_as_kubelets(step)
            if (now := outcome_of(self._objects(), self._removed.values())) != left:
                left, since = now, time.monotonic()
            if faults is not None:
                quiet_s = GIVE_UP_S if faults(now) else QUIET_S
            else:
                quiet_s = BACKOFF_S if any(each.get("phase") == "Pending" for each in now) else 3 * QUIET_S
            if time.monotonic() - since > quiet_s:
                return now
            time.sleep(0.1)

    def _act_as_kubelets(self, step: Step) -> None:
        pods = self._cluster.objects("Pod")
        leaving = {name: each for name, each in pods.items() if "deletionTimestamp" in each["metadata"]}
        if step.victims_linger:
            pods = {name: each for name, each in pods.items() if name not in leaving}
        else:
            self._removed |= {name: each | {"kind": "Pod"} for name, each in leaving.items()}
        self._cluster.act_as_kubelets(pods)

    def _objects(self) -> list[Manifest]:
        """The items of a list have no kind of their own."""
        paths = self._cluster.paths
        lists = {kind: self._cluster.client.get(paths[kind]).json() for kind in _KINDS if kind in paths}
        return [
            {"apiVersion": listed["apiVersion"], "kind": kind, **each}
            for kind, listed in lists.items()
            for each in listed["items"]
        ]
