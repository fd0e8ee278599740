"""A recorded cluster, in which ganger's simulator stores, schedules and runs the kinds that it knows."""

from random import Random

from ganger.domain.errors import Invalid, Refused
from ganger.domain.events import PodEvicted
from ganger.domain.kube.kinds import KINDS
from ganger.domain.kube.times import SECOND
from ganger.testing.memory_cluster import MemoryCluster
from ganger.worker.object_views import as_api_object, records_of
from support.running.record_writing import seen
from support.stopped_jobs.cluster import PlayedCluster, name_of, timestamp, uid_of
from support.twins.record import MemoryRecord
from support.twins.samples import copy_of, key_of, kind_of

_SIMULATED = {each.qualified_name for each in KINDS}


class Unplayable(Exception):
    """A real cluster would refuse the change, or nothing here can tell what would follow from it."""


class _WatchedSimulator(MemoryCluster):
    def __init__(self, on_batch):
        self._on_batch = on_batch
        super().__init__()

    def append(self, *payloads):
        super().append(*payloads)
        if payloads:
            self._on_batch(payloads)
        return self


class TwinCluster(PlayedCluster):
    """`on_preemption` is called with each Pod that the scheduler preempts."""

    def __init__(self, on_preemption):
        super().__init__(None, Random(0), node_count=0)
        self._on_preemption = on_preemption
        self._revisions = {}
        self.simulator = _WatchedSimulator(self._watch)
        self.simulator.now = self.now * SECOND

    def _open_writer(self, _store):
        return MemoryRecord(self._clock)

    def record(self):
        """Return the record, with all changes so far."""
        self._record_changes()
        return self._writer

    def wait(self, seconds):
        super().wait(seconds)
        self.simulator.now = max(self.simulator.now, self.now * SECOND)

    def find(self, kind, namespace=None):
        return [each for each in self._objects_of(kind) if each["metadata"].get("namespace") == namespace]

    def get(self, kind, key):
        return next((each for each in self._objects_of(kind) if key_of(each) == key), None)

    def ensure_condition(self, manifest, name, status, reason, message):
        """Set a condition, unless the object has it already."""
        wanted = {"type": name, "status": str(status), "reason": reason, "message": message}
        conditions = manifest.get("status", {}).get("conditions", ())
        if not any(wanted.items() <= each.items() for each in conditions):
            self.set_condition(manifest, name, status, reason, message)

    def make(self, change):
        """Make a change as its user would. To edit an immutable field, the user replaces the object."""
        try:
            if change.after is None:
                self.delete(change.before)
            elif change.before is None:
                self.apply(change.after)
            else:
                self._edit_or_replace(change.after)
        except Refused as refusal:
            raise Unplayable(refusal) from refusal

    def _edit_or_replace(self, manifest):
        try:
            self.apply(manifest)
        except Invalid:
            self.delete(manifest)
            self.simulator.run_kubelet_and_controllers()
            self.apply(manifest)

    def apply(self, manifest):
        """Create or update an object, and return it as it is stored."""
        manifest = copy_of(manifest)
        kind = manifest["kind"]
        if kind_of(manifest) in _SIMULATED:
            self.simulator.apply([_with_condition_taints(manifest) if kind == "Node" else manifest])
        elif (old := self.get(kind, key_of(manifest))) is not None:
            self._replace(old, manifest)
        else:
            fields = {name: manifest[name] for name in manifest if name not in ("kind", "metadata")}
            metadata = manifest["metadata"] | {"generation": 1}
            self.create(kind, name_of(manifest), namespace="", metadata=metadata, **fields)
        return self.get(kind, key_of(manifest))

    def _replace(self, old, new):
        if "status" in old:
            new["status"] = old["status"]
        has_new_spec = new | {"metadata": None} != old | {"metadata": None}
        new["metadata"] |= {name: old["metadata"][name] for name in ("uid", "creationTimestamp")}
        new["metadata"]["generation"] = old["metadata"]["generation"] + has_new_spec
        self._objects[uid_of(old)] = new
        self.update(new)

    def delete(self, manifest):
        namespaces = {each["metadata"].get("namespace") for each in self._objects.values()}
        if manifest["kind"] == "Namespace" and name_of(manifest) in namespaces:
            raise Unplayable("a deleted namespace has no second run")
        if kind_of(manifest) in _SIMULATED:
            self.simulator.delete(manifest["kind"], key_of(manifest))
        else:
            self.remove(self.get(manifest["kind"], key_of(manifest)))

    def complete_pod(self, pod):
        batch = self.simulator._new_batch()
        batch.set_pod_status(key_of(pod), {"phase": "Succeeded", "startTime": pod["status"]["startTime"]})
        self.simulator.append(*batch.payloads)

    def _watch(self, payloads):
        """Show the recorder each object that a batch of the simulator has changed."""
        if (seconds := self.simulator.now // SECOND - self.now) > 0:
            self.wait(seconds)
        gone = self._revisions
        self._revisions = {}
        for kind in KINDS:
            for record in records_of(self.simulator.state, kind.name).values():
                self._revisions[record.uid] = record.revision
                if gone.pop(record.uid, None) != record.revision:
                    manifest = self.simulator.manifest_at(record.manifest)
                    self._show(as_api_object(record, manifest, is_real=True))
        for uid in gone:
            self._show_removal(self._objects[uid])
        for each in payloads:
            if isinstance(each, PodEvicted):
                self._report_preemption(each)

    def _show(self, manifest):
        manifest = copy_of(manifest)
        old = self._objects.get(uid_of(manifest))
        if manifest["kind"] == "Pod" and "startTime" in manifest["status"]:
            self._add_container_status(manifest, old)
        self._objects[uid_of(manifest)] = manifest
        self._unwritten.append(seen(manifest, "MODIFIED" if old else "ADDED"))

    def _show_removal(self, manifest):
        node = manifest["kind"] == "Pod" and manifest["spec"].get("nodeName")
        if node and not self.get("Node", node) and manifest["status"]["phase"] == "Running":
            message = "PodGC: node no longer exists"
            self.stage_condition(manifest, "DisruptionTarget", True, "DeletionByPodGC", message)
            self.update(manifest, status={"phase": "Failed"})
        self.remove(manifest)

    def _add_container_status(self, pod, old):
        """Add what a real kubelet reports, and keep the conditions that the simulator does not know."""
        status = pod["status"]
        conditions = {
            each["type"]: each for one in (old, pod) for each in one["status"].get("conditions", ())
        }
        status["conditions"] = list(conditions.values())
        if status["phase"] == old["status"]["phase"]:
            status["containerStatuses"] = old["status"].get("containerStatuses", [])
            return
        is_running = status["phase"] == "Running"
        times = {"startedAt": status["startTime"]}
        end = {"exitCode": 0 if status["phase"] == "Succeeded" else 137, "finishedAt": timestamp(self.now)}
        state = {"running": times} if is_running else {"terminated": times | end}
        container = {"ready": is_running, "started": is_running, "restartCount": 0, "state": state}
        status["containerStatuses"] = [
            container | {"name": each["name"]} for each in pod["spec"]["containers"]
        ]
        self.stage_condition(pod, "Ready", is_running)

    def _report_preemption(self, eviction):
        victim = self.get("Pod", eviction.pod)
        preemptor = self.get(*eviction.preemptor.split("/", 1))
        message = f"Preempted by {preemptor['kind'].lower()} {uid_of(preemptor)} on node {eviction.node}"
        self.emit(victim, "default-scheduler", "Preempted", message)
        self._on_preemption(victim)


def _with_condition_taints(node):
    """Add the taints of the node controller. No round lasts until it evicts Pods."""
    spec = node["spec"]
    is_ready = {"type": "Ready", "status": "True"} in node["status"]["conditions"]
    for key, is_due in (("unschedulable", spec.get("unschedulable")), ("not-ready", not is_ready)):
        if is_due:
            spec["taints"].append({"key": f"node.kubernetes.io/{key}", "effect": "NoSchedule"})
    return node
