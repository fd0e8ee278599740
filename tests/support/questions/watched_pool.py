"""A recorded pool of three nodes, and a job that needs all of them."""

from ganger.domain.kube.phrase import Ref
from ganger.testing.manifests import GPU
from ganger.why.question import search_budget, why_job
from support.objects.job_objects import new_job, owned
from support.questions.creating import spec_of, thing
from support.running.observed import observed

MORNING, NOON, EVENING = (f"2026-01-01T{hour:02}:00:00Z" for hour in (6, 12, 20))


def created(manifest, at=MORNING):
    manifest["metadata"]["creationTimestamp"] = at
    return manifest


def node(name, at=MORNING, taint=None, **labels):
    amounts = {"cpu": "96", "memory": "512Gi", "pods": "110", GPU: "8"}
    spec = {"taints": [{"key": taint, "effect": "NoSchedule"}]} if taint else {}
    manifest = thing(
        "Node", name, namespace="", spec=spec, status={"allocatable": amounts, "capacity": amounts}
    )
    manifest["metadata"]["labels"] = {"pool": "train", "gpu.product": "h100"} | labels
    return created(manifest, at)


POOL = [node("n0"), node("n1"), node("n2")]


def answer_after(tmp_path, *versions, pods=3, cpu=4, made=0, then=(), sees=lambda _: True, **placement):
    """Return the answer for a job that is submitted after some versions of objects were watched."""
    amounts = {GPU: "8", "cpu": str(cpu)}
    spec = spec_of(amounts, amounts, nodeSelector={"pool": "train", "gpu.product": "h100"}) | placement
    size = {"parallelism": pods, "completions": pods, "completionMode": "Indexed"}
    job = created(new_job("Job", template={"spec": spec}, **size), EVENING)
    bystander = created(thing("Pod", "done", spec=spec_of({}, {}), status={"phase": "Succeeded"}))
    pending = (
        thing("Pod", f"train-{index}", spec=spec, status={"phase": "Pending"}) for index in range(made)
    )
    objects = (bystander, *versions, job, *(created(owned(pod, job), EVENING) for pod in pending), *then)
    watched = (each if "object" in each else {"type": "MODIFIED", "object": each} for each in objects)
    with observed(tmp_path, watched) as cluster:
        return why_job(cluster, Ref("Job", "team", "train"), budget=search_budget(None), sees=sees)
