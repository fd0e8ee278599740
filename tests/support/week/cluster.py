"""The nodes, kubelets and recorder of a week. They note the true times of each Pod."""

from collections import defaultdict
from contextlib import contextmanager
from math import inf

from ganger.domain.events import NotWatched
from ganger.domain.kube.times import SECOND
from support.questions.creating import spec_of, thing
from support.running.record_writing import seen
from support.stopped_jobs.cluster import PlayedCluster, name_of, timestamp, uid_of
from support.week.truth import NEVER, Room

NODE_COUNT = 6
NODE_GPUS = 8
NODE_MILLICORES = 8000
GPU = "nvidia.com/gpu"
GPU_QUOTA = f"requests.{GPU}"
MAX_LAG_S = 3
CONTROLLERS = "kube-controller-manager"


def daemon_set_of(name, cpu, namespace="team", **fields):
    """Return a DaemonSet. A log has only its Pods."""
    spec = spec_of({"cpu": cpu}, restartPolicy="Always", tolerations=[{"operator": "Exists"}], **fields)
    return thing("DaemonSet", name, api="apps/v1", namespace=namespace, spec={"template": {"spec": spec}})


DAEMON_SET = daemon_set_of("meter", "100m")


def requests_of(spec):
    """Return the GPUs and the millicores of a Pod's spec."""
    requests = spec["containers"][0]["resources"]["requests"]
    return int(requests.get(GPU, 0)), int(requests.get("cpu", "0m").removesuffix("m"))


def is_active(pod):
    return pod["status"]["phase"] in ("Pending", "Running")


def subject_of(manifest):
    return "/".join(
        filter(None, (manifest["kind"], manifest["metadata"].get("namespace"), name_of(manifest)))
    )


class SharedCluster(PlayedCluster):
    """A small cluster whose Pods share nodes. The changes of `late_kind` arrive after the others."""

    def __init__(self, store, random, node_count=NODE_COUNT):
        self.true_pods = {}
        self.daemons = {}
        self.late_kind = None
        self.is_watched = True
        self._starts = {}
        self._namespace = "team"
        self._managers = defaultdict(dict)
        super().__init__(store, random, node_count)
        self.add_namespace("team")

    def add_namespace(self, name):
        self.create("Namespace", name, namespace="")
        self.create("ServiceAccount", "default", namespace=name)

    @contextmanager
    def in_namespace(self, name):
        previous = self._namespace
        self._namespace = name
        yield
        self._namespace = previous

    def create(self, kind, name, *, owner=None, **fields):
        """Create an object. By default, it is in the namespace of its owner, or of an Event's object."""
        related = owner["metadata"] if owner else fields.get("involvedObject", {})
        fields.setdefault("namespace", related.get("namespace", self._namespace))
        return super().create(kind, name, owner=owner, **fields)

    def write(self, writer, manifest, path, value):
        """Set a field, and make `writer` its manager. An empty value removes the field and its manager."""
        parent = manifest
        for step in path[:-1]:
            parent = parent[step]
        managers = self._managers[uid_of(manifest)]
        managers.pop(path, None)
        if value:
            parent[path[-1]] = value
            managers[path] = writer, self.now
        else:
            del parent[path[-1]]
        self.update(manifest, metadata={"managedFields": _managed_fields(managers)})

    def set_taint(self, writer, node, key, *, is_set=True):
        taints = [each for each in self.nodes[node]["spec"].get("taints", []) if each["key"] != key]
        if is_set:
            taints.append({"key": key, "effect": "NoSchedule"})
        self.write(writer, self.nodes[node], ("spec", "taints"), taints)

    def set_cordon(self, writer, node, *, is_set=True):
        self.write(writer, self.nodes[node], ("spec", "unschedulable"), is_set)
        self.set_taint(CONTROLLERS, node, "node.kubernetes.io/unschedulable", is_set=is_set)

    def find(self, kind, namespace=None):
        return [each for each in self._objects_of(kind) if each["metadata"].get("namespace") == namespace]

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

    def add_node(self, labels=None, taints=(), daemon_set=DAEMON_SET):
        super().add_node(labels, taints)
        node = next(reversed(self.nodes))
        self.create_daemon(daemon_set, node)
        self.bind_pod(self.daemons[node], node)
        self.run_pod(self.daemons[node])
        return node

    def create_daemon(self, daemon_set, node):
        name = f"{name_of(daemon_set)}-{self.random_suffix()}"
        template = daemon_set["spec"]["template"]
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
        affinity = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
        spec = template["spec"] | {"affinity": {"nodeAffinity": affinity}}
        self.daemons[node] = self.create(
            "Pod", name, owner=daemon_set, spec=spec, status={"phase": "Pending"}
        )

    def collect_orphan(self, pod):
        """End a Pod whose node is gone, as the Pod garbage collector does."""
        self.stage_condition(pod, "DisruptionTarget", True, "DeletionByPodGC", "PodGC: node no longer exists")
        self.update(pod, status={"phase": "Failed"})
        self.remove(pod)

    def rooms(self, *, without_jobs=False):
        """Return what is free on each node that takes Pods: now, or once only services are left."""
        rooms = {
            name: Room(
                dict(each["metadata"]["labels"]), int(each["status"]["allocatable"][GPU]), NODE_MILLICORES
            )
            for name, each in self.nodes.items()
            if not each["spec"].get("taints")
        }
        for pod in filter(is_active, self._objects_of("Pod")):
            room = rooms.get(pod["spec"].get("nodeName"))
            if room and (pod["spec"]["restartPolicy"] == "Always" or not without_jobs):
                gpus, millicores = requests_of(pod["spec"])
                room.gpus -= gpus
                room.millicores -= millicores
        return rooms

    def gpu_quota(self, namespace):
        return min(
            (int(each["spec"]["hard"][GPU_QUOTA]) for each in self.find("ResourceQuota", namespace)),
            default=inf,
        )

    def gpus_used(self, namespace):
        return sum(requests_of(each["spec"])[0] for each in self.find("Pod", namespace) if is_active(each))

    def queue_quota(self):
        (queue,) = self.find("ClusterQueue")
        return int(queue["spec"]["resourceGroups"][0]["flavors"][0]["resources"][0]["nominalQuota"])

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


def _managed_fields(managers):
    """Return the `managedFields` for the writer and the time of each path, of which the newest is last."""
    entries = {}
    for path, (writer, at) in managers.items():
        subresource = "status" if path[0] == "status" else ""
        new = {"manager": writer, "operation": "Update", "subresource": subresource, "fieldsV1": {}}
        entry = entries.setdefault((writer, subresource), new)
        entry["time"] = timestamp(at)
        fields = entry["fieldsV1"]
        for step in path:
            fields = fields.setdefault(f"f:{step}", {})
    return list(entries.values())
