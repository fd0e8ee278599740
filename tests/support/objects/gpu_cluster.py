"""Clusters in memory under the policy gpu, with nodes of 8 GPUs."""

from ganger.domain import events as ev
from ganger.domain.cycle import next_decision_time
from ganger.domain.kube.times import SECOND
from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.domain.state.gpu.timeouts import next_timeout
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.domain.state.stored_manifests import RUN_SECONDS, SYSTEM_ANNOTATION
from ganger.testing.manifests import configuration, group, node, pod, priority_class
from ganger.testing.memory_cluster import MemoryCluster, entities_with_missed_retry
from ganger.testing.policy import assert_policy_holds

HIGH = {"priorityClassName": "high"}


def nodes(count, *, per_rack=None, prefix="n", **labels):
    racks = [{"rack": f"r{number // per_rack}"} if per_rack else {} for number in range(count)]
    return [node(f"{prefix}{n}", cpu="64", gpu=8, labels={**labels, **racks[n]}) for n in range(count)]


def job(name, gpus, pods=1, *, runs=None, minimum=None, foreign=False, of_group=None, **spec):
    """A lone Pod, or a gang. Without `runs`, its Pods would end by themselves, but do not."""
    annotations = {**spec.pop("annotations", {}), **({} if runs is None else {RUN_SECONDS: str(runs)})}
    spec = {"restartPolicy": "Never", "annotations": annotations, "gpu": gpus or None, **spec}
    if pods == 1:
        return [pod(name, **spec)]
    gang = group(name, minimum or pods, **(of_group or {}), **(HIGH if "priorityClassName" in spec else {}))
    if foreign:
        gang["metadata"]["annotations"] = {SYSTEM_ANNOTATION: "labels"}
    return [gang, *(pod(f"{name}-{number}", group=name, **spec) for number in range(pods))]


class GpuCluster(MemoryCluster):
    def __init__(self, *manifests, policy="gpu", **settings):
        super().__init__(priority_class("high", 100), *manifests)
        self.configure(configuration(ganger={"policy": policy, **settings}))

    def submit(self, *jobs):
        for manifests in jobs:
            self.apply(manifests)
        return self.run(0)

    def run(self, seconds):
        """Run all that is due within `seconds`, each at its time, and check the invariants."""
        end = self.now + seconds * SECOND
        while True:
            self.run_kubelet_and_controllers().decide()
            moments = (
                self.kubelet.next_due(self.state),
                next_decision_time(self.state, self.now),
                next_timeout(self.state),
            )
            due = min((each for each in moments if each is not None), default=None)
            if due is None or due > end:
                break
            self.now = max(self.now, due)
        self.now = end
        assert entities_with_missed_retry(self.state, self.now) == []
        restored = decode_state(encode_state(self.state))
        assert active_reservations(restored, self.now) == active_reservations(self.state, self.now)
        assert_policy_holds(self.events)
        return self

    def end(self, name, phase="Failed"):
        batch = self._new_batch()
        batch.set_pod_status(f"default/{name}", {"phase": phase})
        self.append(*batch.payloads)
        return self.run(0)

    def node_of(self, name):
        return self.state.pods[f"default/{name}"].node

    def nodes_of(self, name):
        return sorted(str(pod.node) for pod in self.state.bound_pods_below("PodGroup", f"default/{name}"))

    def held(self):
        return {
            each.entity.rpartition("/")[2]: each.nodes for each in active_reservations(self.state, self.now)
        }

    def told(self, kind):
        return [event.payload for event in self.events if isinstance(event.payload, kind)]

    def evicted(self):
        return sorted(each.pod.partition("/")[2] for each in self.told(ev.PodEvicted))

    def attempts(self, name):
        return sum(each.entity.endswith(f"/{name}") for each in self.told(ev.GroupAttempted))
