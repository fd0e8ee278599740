"""The nodes, kubelets and recorder of a week. They note the true times of each Pod."""

from contextlib import contextmanager

from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import NotWatched
from support.questions.creating import spec_of, thing
from support.running.record_writing import seen
from support.stopped_jobs.cluster import PlayedCluster, name_of, uid_of
from support.week.truth import NEVER

NODE_COUNT = 6
NODE_GPUS = 8
GPU = "nvidia.com/gpu"
DAEMON_SET = thing("DaemonSet", "meter", api="apps/v1")
MAX_LAG_S = 3


def gpus_of(pod):
    return int(pod["spec"]["containers"][0]["resources"]["requests"].get(GPU, 0))


class SharedCluster(PlayedCluster):
    """A small cluster whose Pods share nodes. The changes of `late_kind` arrive after the others."""

    def __init__(self, store, random):
        self.true_pods = {}
        self.daemons = {}
        self.late_kind = None
        self.is_watched = True
        self._starts = {}
        super().__init__(store, random, NODE_COUNT)
        self.create("Namespace", "team", namespace="")
        self.create("ServiceAccount", "default")

    def wait(self, seconds):
        """Let time pass. Each Pod starts when its image is there."""
        until = self.now + seconds
        while self._starts and min(self._starts.values()) <= until:
            uid = min(self._starts, key=self._starts.get)
            self._advance_to(self._starts.pop(uid))
            self.run_pod(self._objects[uid])
        self._advance_to(until)

    def _advance_to(self, until):
        if until == self.now:
            return
        late = [each for each in self._unwritten if each.kind == self.late_kind]
        if late:
            self._unwritten = [each for each in self._unwritten if each.kind != self.late_kind]
            super().wait(min(until - self.now, MAX_LAG_S) if self.late_kind == "Event" else 0)
            self._unwritten = late + self._unwritten
        super().wait(until - self.now)

    def _record_changes(self):
        if self.is_watched and self._unwritten:
            super()._record_changes()

    def record_until_now(self):
        """Log a change that concerns no job, since a record ends at its last change."""
        self.create("Namespace", f"idle-{self.now}", namespace="")
        self._record_changes()

    @contextmanager
    def gap(self, *, is_lost):
        """Stop the recorder meanwhile. Afterwards it gets all changes late, or only lists the objects."""
        self._record_changes()
        gap = {
            "cause": "stopped",
            "kinds": ("events", "jobs.batch", "nodes", "pods"),
            "since": self.now * SECOND,
        }
        self._writer.write([], {}, [NotWatched(**gap)])
        self.is_watched = False
        yield
        self.is_watched = True
        if is_lost:
            self._list_changed_kinds()
        self._record_changes()
        self._writer.write([], {}, [NotWatched(**gap, lost=is_lost, until=self.now * SECOND)])

    def _list_changed_kinds(self):
        kinds = {(each.api_group, each.kind) for each in self._unwritten}
        self._unwritten = []
        for api_group, kind in sorted(kinds, reverse=True):
            self._writer.begin_list(api_group, kind)
            self._writer.write(list(map(seen, self._objects_of(kind))), {}, listing=True)
            self._writer.end_list(api_group, kind, None, {})

    def add_node(self):
        super().add_node()
        node = next(reversed(self.nodes))
        spec = spec_of({"cpu": "100m"}, restartPolicy="Always", tolerations=[{"operator": "Exists"}])
        name = f"meter-{self.random_suffix()}"
        daemon = self.create("Pod", name, owner=DAEMON_SET, spec=spec, status={"phase": "Pending"})
        self.bind_pod(daemon, node)
        self.run_pod(daemon)
        self.daemons[node] = daemon

    def collect_orphan(self, pod):
        """End a Pod whose node is gone, as the Pod garbage collector does."""
        self.stage_condition(pod, "DisruptionTarget", True, "DeletionByPodGC", "PodGC: node no longer exists")
        self.update(pod, status={"phase": "Failed"})
        self.remove(pod)

    def free_gpus(self):
        """Return the free GPUs of each node that takes Pods."""
        free = {name: NODE_GPUS for name, each in self.nodes.items() if not each["spec"].get("taints")}
        for pod in self._objects_of("Pod"):
            if pod["spec"].get("nodeName") in free and pod["status"]["phase"] in ("Pending", "Running"):
                free[pod["spec"]["nodeName"]] -= gpus_of(pod)
        return free

    def pull_image(self, pod, seconds):
        state = {"waiting": {"reason": "ContainerCreating"}}
        container = {"name": "main", "ready": False, "started": False, "restartCount": 0, "state": state}
        self.update(pod, status={"containerStatuses": [container]})
        self._starts[uid_of(pod)] = self.now + seconds

    def is_pulling(self, pod):
        return uid_of(pod) in self._starts

    def bind_pod(self, pod, node):
        pod["status"].pop("nominatedNodeName", None)
        super().bind_pod(pod, node)
        self.note_time(pod, "bound")

    def run_pod(self, pod):
        super().run_pod(pod)
        self.note_time(pod, "running")

    def mark_for_deletion(self, pod):
        if "deletionTimestamp" not in pod["metadata"]:
            super().mark_for_deletion(pod)
        self.note_time(pod, "down")

    def end_pod(self, pod, exit_code, reason):
        super().end_pod(pod, exit_code, reason)
        self.note_time(pod, "down", "released")

    def remove(self, manifest):
        super().remove(manifest)
        self._starts.pop(uid_of(manifest), None)
        self.note_time(manifest, "down", "released")
        if manifest["kind"] == "Node":
            del self.nodes[name_of(manifest)]

    def note_time(self, pod, *stages):
        """Note that a job's Pod has reached these stages, unless it had before."""
        if true_pod := self.true_pods.get(uid_of(pod)):
            for stage in stages:
                if getattr(true_pod, stage) == NEVER:
                    setattr(true_pod, stage, self.now)
