"""Converts a job to its Kueue Workload, and applies an admission to its Pods."""

from collections import Counter
from collections.abc import Mapping, Sequence
from functools import cache
from typing import Any, Final

import msgspec
from msgspec.structs import asdict, replace

from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.taints import parse_int64
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.interpreting.quota.objects import KueuePodSet, KueueWorkload, ResourceFlavor
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.queues.kueue.workloads import build_pod_set
from ganger.plan.load import Load, LoadJob, LoadPods
from ganger.plan.queues.objects import NO_NAMESPACE, quota_objects_over_time

_POD_SET_LABEL: Final = "kueue.x-k8s.io/podset"
_REPLICAS_LABEL: Final = "jobset.sigs.k8s.io/replicatedjob-replicas"
_REPLICA_LABEL: Final = "jobset.sigs.k8s.io/job-index"


def ungroup_kueue_gangs(load: Load) -> Load:
    """Return `load` with Kueue's gangs as single Pods, as kube-scheduler sees them."""

    def ungroup_job(job: LoadJob) -> LoadJob:
        systems = {
            dict(load.templates[each.template].annotations).get(SYSTEM_ANNOTATION) for each in job.groups
        }
        if job.workload is None or not job.workload.is_loose or systems != {"Kueue"}:
            return job
        pods, later = (tuple(replace(x, group=None) for x in some) for some in (job.pods, job.later))
        return replace(job, pods=pods, later=later, groups=())

    return replace(load, jobs=tuple(map(ungroup_job, load.jobs)))


class QueuedJobs:
    """Converts simulated jobs to Kueue Workloads and applies admissions, which extend `templates`."""

    def __init__(self, load: Load) -> None:
        self.templates = list(load.templates)
        self.versions = list(quota_objects_over_time(load))
        flavors = (each for _, objects in self.versions for each in objects.flavors.values())
        self._flavor_labels = {label for each in flavors for label in each.node_labels}
        self._nodes = {node.name: node.manifest for node in load.nodes}
        self._one_pod = cache(lambda spec: build_pod_set("", 1, ManifestSection(msgspec.json.decode(spec))))
        self._patched: dict[bytes, int] = {}

    def workload_of(self, job: LoadJob, number: int) -> KueueWorkload:
        """Build the job's Kueue Workload. Pod sets default to one for each template of its initial Pods."""
        assert job.workload is not None
        sets = tuple(replace(each, min_count=None) for each in job.workload.pod_sets)
        if not sets:
            counts = Counter[int]()
            for pods in job.pods:
                counts[pods.template] += pods.count
            sets = tuple(
                replace(self._pod_set_of_one_pod(each), name=str(each), count=n) for each, n in counts.items()
            )
        return KueueWorkload(
            namespace=job.namespace if job.workload.local_queue else NO_NAMESPACE,
            name=str(number),
            uid=f"{number:012}",
            queue=job.workload.local_queue or job.queue,
            pod_sets=sets,
            priority=job.workload.priority,
            created_us=job.created_us,
        )

    def node_labels_by_pod_set(self, job: LoadJob, sets: Sequence[KueuePodSet]) -> dict[str, dict[str, str]]:
        """For each pod set that has Pods on nodes, the labels of one of these nodes."""
        return {
            self._matching_pod_set(pods.template, sets).name: msgspec.json.decode(manifest)["metadata"].get(
                "labels"
            )
            or {}
            for pods in job.pods
            if (manifest := self._nodes.get(pods.node or ""))
        }

    def apply_admission(
        self, job: LoadJob, sets: Sequence[KueuePodSet], flavors: Mapping[str, list[ResourceFlavor]]
    ) -> LoadJob:
        """Return `job` as admitted: its Pods have the node labels and tolerations of `flavors`."""

        def patch_pods(pods: LoadPods) -> LoadPods:
            pod_set = self._matching_pod_set(pods.template, sets)
            key = msgspec.msgpack.encode((pods.template, pod_set.node_selector, flavors[pod_set.name]))
            if key not in self._patched:
                self._patched[key] = len(self.templates)
                template = self.templates[pods.template]
                spec = self._spec_with_flavors(
                    msgspec.json.decode(template.spec), pod_set, flavors[pod_set.name]
                )
                self.templates.append(replace(template, spec=canonical_json(spec)))
            return replace(pods, template=self._patched[key], node=None, started_us=None)

        return replace(job, pods=tuple(map(patch_pods, job.pods)), later=tuple(map(patch_pods, job.later)))

    def unreclaimable_pod_counts(self, left: Mapping[int, int], sets: Sequence[KueuePodSet]) -> Counter[str]:
        """Count the Pods of each pod set that still need quota. `left` counts remaining Pods by template.

        A JobSet returns the quota of a child Job only as a whole. Source: Kueue 0.19, ReclaimablePods.
        """
        needed, of_children = Counter[str](), dict[tuple[str, str | None], int]()
        for template, count in left.items():
            own, labels = self._matching_pod_set(template, sets), dict(self.templates[template].labels)
            if (replicas := parse_int64(labels.get(_REPLICAS_LABEL, "")) or 0) > 0:
                of_children[own.name, labels.get(_REPLICA_LABEL)] = -(-own.count // replicas)
            else:
                needed[own.name] += count
        for (name, _), count in of_children.items():
            needed[name] += count
        return needed

    def _spec_with_flavors(
        self, spec: dict[str, Any], pod_set: KueuePodSet, flavors: list[ResourceFlavor]
    ) -> object:
        # A recorded Pod has the labels of the flavor that it got then.
        stale = self._flavor_labels - pod_set.node_selector.keys()
        selector = {key: value for key, value in (spec.get("nodeSelector") or {}).items() if key not in stale}
        selector |= {key: value for each in flavors for key, value in each.node_labels.items()}
        tolerations = [*(spec.get("tolerations") or ()), *(asdict(t) for f in flavors for t in f.tolerations)]
        return {**spec, "nodeSelector": selector, "tolerations": tolerations}

    def _pod_set_of_one_pod(self, template: int) -> KueuePodSet:
        return self._one_pod(self.templates[template].spec)

    def _matching_pod_set(self, template: int, sets: Sequence[KueuePodSet]) -> KueuePodSet:
        """Return the pod set of a template: by its name, else by its requests, else the first."""
        names = str(template), dict(self.templates[template].labels).get(_POD_SET_LABEL)
        requests = self._pod_set_of_one_pod(template).requests
        return min(sets, key=lambda each: (each.name not in names, each.requests != requests))
