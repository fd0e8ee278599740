"""Jobs and services of one Pod in the namespace `team`, for clusters that a reader can check at a glance."""

from support.objects.build import Manifest
from support.objects.job_objects import batch_job, new_job, owned
from support.questions.creating import spec_of, thing
from support.running.observed import refused

_NO_IMAGE = {"name": "main", "image": "i", "state": {"waiting": {"reason": "ImagePullBackOff"}}}


def running_job(name: str, cpu: int, node: str = "n", **fields: object) -> list[Manifest]:
    return _job_and_pod(name, cpu, {"phase": "Running"}, nodeName=node, **fields)


def stalled_job(name: str, cpu: int, node: str = "n") -> list[Manifest]:
    return _job_and_pod(name, cpu, {"phase": "Pending", "containerStatuses": [_NO_IMAGE]}, nodeName=node)


def waiting_job(name: str, cpu: int, minute: int = 30, **fields: object) -> list[Manifest]:
    job, pod = _job_and_pod(name, cpu, {"phase": "Pending"}, **fields)
    for each in (job, pod):
        each["metadata"]["creationTimestamp"] = f"2026-01-01T00:{minute:02}:00Z"
    reason = (
        "node(s) didn't match Pod's node affinity/selector"
        if "nodeSelector" in fields
        else "Insufficient cpu"
    )
    return [job, refused(pod, f"0/1 nodes are available: 1 {reason}.")]


def service(name: str, cpu: int, node: str = "n", **fields: object) -> list[Manifest]:
    """Return a Deployment whose Pod runs, and has the label `app=NAME`."""
    spec = spec_of({"cpu": str(cpu)}, restartPolicy="Always", **fields)
    deployment = new_job("Deployment", name, replicas=1, template={"spec": spec})
    replica_set = new_job("ReplicaSet", name, by=deployment, replicas=1, template={"spec": spec})
    pod = thing("Pod", f"{name}-0", spec=spec | {"nodeName": node}, status={"phase": "Running"})
    pod["metadata"]["labels"] = {"app": name}
    return [deployment, replica_set, owned(pod, replica_set)]


def _job_and_pod(name: str, cpu: int, status: Manifest, **fields: object) -> list[Manifest]:
    spec = spec_of({"cpu": str(cpu)}, **fields)
    job = batch_job(name, template={"spec": spec})
    return [job, owned(thing("Pod", f"{name}-0", spec=spec, status=status), job)]
