"""A recorded cluster in virtual time, whose nodes and kubelets a script plays."""

from copy import deepcopy
from datetime import UTC, datetime
from uuid import UUID

from ganger.domain.kube.times import SECOND
from ganger.record.writer import RecordWriter
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.job_objects import owned
from support.questions.creating import thing
from support.running.record_writing import seen

START_S = 1_767_225_600
EVENT_LIFE_S = 3600
NODE_COUNT = 16
EXITS_AFTER_SIGTERM = ((143, "Error"), (137, "Error"), (1, "Error"), (0, "Completed"))


def name_of(manifest):
    return manifest["metadata"]["name"]


def uid_of(manifest):
    return manifest["metadata"]["uid"]


def timestamp(seconds):
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def seconds_of(time):
    return int(datetime.fromisoformat(time).timestamp())


class PlayedCluster:
    """The objects of a cluster. A recorder writes each change into `store`. Times are in seconds."""

    def __init__(self, store, random, node_count=NODE_COUNT):
        self.random = random
        self.now = START_S
        self._clock = VirtualClock(self.now * SECOND)
        self._writer = self._open_writer(store)
        self._objects = {}
        self._unwritten = []
        self.nodes = {}
        for _ in range(node_count):
            self.add_node()

    def _open_writer(self, store):
        return RecordWriter(Cluster.open(store, "default", clock=self._clock), "uid-cluster")

    def wait(self, seconds):
        """Record the changes so far, and let time pass. Old Events expire."""
        self._record_changes()
        self.now += seconds
        self._clock.advance_to(self.now * SECOND)
        for event in self._objects_of("Event"):
            if event["lastTimestamp"] < timestamp(self.now - EVENT_LIFE_S):
                self.remove(event)

    def _record_changes(self):
        self._writer.write(self._unwritten, {})
        self._unwritten = []

    def dump(self):
        """Return what `kubectl get` prints now."""
        items = sorted(self._objects.values(), key=lambda each: (each["kind"], name_of(each)))
        return {"apiVersion": "v1", "kind": "List", "items": items}

    def _objects_of(self, kind):
        return [each for each in self._objects.values() if each["kind"] == kind]

    def random_suffix(self, length=5):
        return "".join(self.random.choices("bcdfghjklmnpqrstvwxz2456789", k=length))

    def create(self, kind, name, *, owner=None, labels=None, metadata=None, **fields):
        manifest = thing(kind, name, **deepcopy(fields))
        manifest["metadata"] |= {
            "uid": str(UUID(int=self.random.getrandbits(128))),
            "creationTimestamp": timestamp(self.now),
            "labels": labels or {},
            **(metadata or {}),
        }
        if owner:
            owned(manifest, owner)
        self._objects[uid_of(manifest)] = manifest
        self._unwritten.append(seen(manifest))
        return manifest

    def update(self, manifest, **parts):
        """Set fields in the given parts of an object, such as its `spec`."""
        for part, fields in parts.items():
            manifest.setdefault(part, {}).update(fields)
        self._unwritten.append(seen(manifest, "MODIFIED"))

    def remove(self, manifest):
        del self._objects[uid_of(manifest)]
        self._unwritten.append(seen(manifest, "DELETED"))

    def stage_condition(self, manifest, name, status, reason="", message=""):
        """Set a condition, which the next update of the object shows."""
        conditions = manifest.setdefault("status", {}).setdefault("conditions", [])
        conditions[:] = [each for each in conditions if each["type"] != name]
        texts = {"type": name, "status": str(status), "reason": reason, "message": message}
        conditions.append(texts | {"lastTransitionTime": timestamp(self.now)})

    def set_condition(self, manifest, *condition):
        self.stage_condition(manifest, *condition)
        self.update(manifest)

    def emit(self, manifest, component, reason, message, *, level="Normal", **reference):
        """Create an Event about an object, or count up an equal one."""
        reference |= {key: manifest[key] for key in ("apiVersion", "kind")}
        reference |= {key: manifest["metadata"][key] for key in ("namespace", "name", "uid")}
        now = timestamp(self.now)
        for event in self._objects_of("Event"):
            if (event["involvedObject"], event["message"]) == (reference, message):
                event.update(count=event["count"] + 1, lastTimestamp=now)
                self.update(event)
                return
        self.create(
            "Event",
            f"{name_of(manifest)}.{self.random_suffix(16)}",
            involvedObject=reference,
            source={"component": component},
            type=level,
            reason=reason,
            message=message,
            count=1,
            firstTimestamp=now,
            lastTimestamp=now,
        )

    def add_node(self, labels=None, taints=()):
        name = f"node-{self.random_suffix()}"
        status = {"allocatable": {"cpu": "8", "memory": "64Gi", "nvidia.com/gpu": "8", "pods": "110"}}
        spec = {"taints": list(taints)} if taints else {}
        self.nodes[name] = self.create("Node", name, namespace="", labels=labels, spec=spec, status=status)
        self.set_condition(self.nodes[name], "Ready", True, "KubeletReady")

    def node_of(self, pod):
        return self.nodes[pod["spec"]["nodeName"]]

    def start_pod(self, pod):
        """Bind a Pod to a node of its own, and start it."""
        running = [each for each in self._objects_of("Pod") if each["status"]["phase"] == "Running"]
        used = {each["spec"]["nodeName"] for each in running}
        untainted = [name for name, each in self.nodes.items() if not each["spec"].get("taints")]
        self.bind_pod(pod, self.random.choice([name for name in untainted if name not in used]))
        self.run_pod(pod)

    def bind_pod(self, pod, node):
        self.stage_condition(pod, "PodScheduled", True)
        self.update(pod, spec={"nodeName": node})
        message = f"Successfully assigned {pod['metadata']['namespace']}/{name_of(pod)} to {node}"
        self.emit(pod, "default-scheduler", "Scheduled", message)
        pod["status"]["startTime"] = timestamp(self.now)

    def run_pod(self, pod):
        self._run_container(pod, restartCount=0)

    def _run_container(self, pod, **past):
        state = {"running": {"startedAt": timestamp(self.now)}}
        container = {"name": "main", "ready": True, "started": True, "state": state, **past}
        self.stage_condition(pod, "Ready", True)
        self.update(pod, status={"phase": "Running", "containerStatuses": [container]})

    def _terminated_state(self, container, exit_code, reason):
        times = container["state"]["running"] | {"finishedAt": timestamp(self.now)}
        return {"terminated": {"exitCode": exit_code, "reason": reason, **times}}

    def restart_container(self, pod, exit_code, reason):
        (container,) = pod["status"]["containerStatuses"]
        last_state = self._terminated_state(container, exit_code, reason)
        self._run_container(pod, restartCount=container["restartCount"] + 1, lastState=last_state)

    def end_pod(self, pod, exit_code, reason):
        (container,) = pod["status"]["containerStatuses"]
        state = self._terminated_state(container, exit_code, reason)
        container.update(ready=False, started=False, state=state)
        self.stage_condition(pod, "Ready", False, "PodFailed" if exit_code else "PodCompleted")
        self.update(pod, status={"phase": "Failed" if exit_code else "Succeeded"})

    def mark_for_deletion(self, pod):
        deadline = timestamp(self.now + 30)
        self.update(pod, metadata={"deletionTimestamp": deadline, "deletionGracePeriodSeconds": 30})

    def delete_pod(self, pod, *, is_slow=False):
        """Delete a Pod, unless it is gone. As on a real node, one that runs gets a last phase first."""
        if uid_of(pod) not in self._objects:
            return
        if pod["status"]["phase"] == "Running":
            self.mark_for_deletion(pod)
            self.emit(pod, "kubelet", "Killing", "Stopping container main", fieldPath="spec.containers{main}")
            if is_slow:
                self.wait(self.random.choice([0, 1, 30]))
            self.end_pod(pod, *self.random.choice(EXITS_AFTER_SIGTERM))
        self.remove(pod)
