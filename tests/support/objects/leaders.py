"""A Job of a JobSet and a group of a LeaderWorkerSet with exclusive topology, as operators make them."""

from typing import NamedTuple

from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.interpreting.workloads.jobs.pods_of_jobs import with_domain_affinity
from ganger.interpreting.workloads.jobs.reader import ExclusivePlacement
from ganger.testing.manifests import Manifest, pod

RACK = "example.com/rack"
JOB_SET, LWS = "jobset.sigs.k8s.io", "leaderworkerset.sigs.k8s.io"


class Unit(NamedTuple):
    """`job` comes first, then `leader`. The others are made when that has a node."""

    job: Manifest
    leader: Manifest
    later: list[Manifest]

    def followers(self, rack: str) -> list[Manifest]:
        return [{**each, "spec": {**each["spec"], "nodeSelector": {RACK: rack}}} for each in self.later]


def job_of_set(name: str, size: int, *, index: int = 0, replicas: int = 1) -> Unit:
    """All Jobs of the JobSet are one gang."""
    own = f"{name}-w-{index}"
    labels = {GANG_NAME: name, GANG_MINIMUM: str(size * replicas), f"{JOB_SET}/jobset-name": name}
    metadata = {"labels": labels, "annotations": {f"alpha.{JOB_SET}/exclusive-topology": RACK}}
    template = {"metadata": metadata, "spec": _spec(1) | {"restartPolicy": "Never"}}
    spec = {"completionMode": "Indexed", "completions": size, "parallelism": size, "template": template}
    job = _object("batch/v1", "Job", own, spec)
    labels = {**labels, f"{JOB_SET}/job-key": own}
    leader, *later = (
        _pod(f"{own}-{n}", job, {**labels, "batch.kubernetes.io/job-completion-index": str(n)}, 1)
        for n in range(size)
    )
    return Unit(job, _with_exclusive_topology(leader, f"{JOB_SET}/job-key"), later)


def group_of_set(name: str, size: int, *, index: int = 0, leader_gpus: int = 1) -> Unit:
    own = f"{name}-{index}"
    templates = {"leaderTemplate": {"spec": _spec(leader_gpus)}, "workerTemplate": {"spec": _spec(1)}}
    spec = {"leaderWorkerTemplate": {"size": size, **templates}}
    job = _object("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", name, spec)
    job["metadata"]["annotations"] = {f"{LWS}/exclusive-topology": RACK}
    labels = {f"{LWS}/name": name, f"{LWS}/group-index": str(index), f"{LWS}/group-key": own}
    pods = [
        _pod(
            f"{own}-{n}" if n else own,
            _object("apps/v1", "StatefulSet", own if n else name, {}),
            {**labels, f"{LWS}/worker-index": str(n)},
            1 if n else leader_gpus,
        )
        for n in range(size)
    ]
    for each in pods:
        each["metadata"]["annotations"] = {f"{LWS}/size": str(size)}
    return Unit(job, _with_exclusive_topology(pods[0], f"{LWS}/group-key"), pods[1:])


def _spec(gpus: int) -> Manifest:
    """As people write a template: with limits alone."""
    main = {"name": "main", "image": "busybox", "resources": {"limits": {"nvidia.com/gpu": str(gpus)}}}
    return {"schedulerName": "ganger", "containers": [main | {"env": [{"name": "A", "value": "secret"}]}]}


def _object(api_version: str, kind: str, name: str, spec: Manifest) -> Manifest:
    metadata = {"name": name, "namespace": "default", "uid": f"{kind}-{name}"}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def _pod(name: str, owner: Manifest, labels: dict[str, str], gpus: int) -> Manifest:
    made = _object("v1", "Pod", name, pod(name, gpu=gpus or None, schedulerName="ganger")["spec"])
    for container in made["spec"]["containers"]:
        container["resources"] = {key: {"nvidia.com/gpu": str(gpus)} for key in ("requests", "limits")}
    reference = {key: (owner | owner["metadata"])[key] for key in ("apiVersion", "kind", "name", "uid")}
    made["metadata"] |= {"labels": labels, "ownerReferences": [reference | {"controller": True}]}
    return made


def _with_exclusive_topology(leader: Manifest, label: str) -> Manifest:
    domains = ExclusivePlacement(
        RACK, label, "unit", 1, "", begun=((leader["metadata"]["labels"][label], 1),)
    )
    return {**leader, "spec": next(with_domain_affinity(domains, {}, leader["spec"]))[1]}
