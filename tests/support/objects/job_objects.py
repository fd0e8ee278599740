"""The objects of jobs in the namespace `team`, and the Pods that their controllers make."""

from ganger.interpreting.workloads.jobs.registry import READER_OF
from support.questions.creating import CREATED, spec_of, thing

TEMPLATE = {"spec": spec_of({"cpu": "1"})}
NODE = thing(
    "Node", "n", namespace="", status={"allocatable": {"cpu": "64", "memory": "64Gi", "pods": "110"}}
)
_KINDS = {
    name.replace("Job.batch.", "Job-").partition(".")[0]: each.declared.kind
    for name, each in READER_OF.items()
}


def new_job(kind, name="train", /, *, by=None, status=None, labels=None, **spec):
    """An object of a kind with a reader. `Job-volcano` is that of Volcano."""
    known = _KINDS[kind]
    found = thing(known.name, name, api=known.api_version, spec=spec, status=status or {})
    found["metadata"] |= {"uid": f"uid-{kind}-{name}", "labels": labels or {}}
    return found if by is None else owned(found, by)


def owned(manifest, by):
    reference = {key: by[key] for key in ("apiVersion", "kind")} | {"controller": True}
    manifest["metadata"]["ownerReferences"] = [
        reference | {key: by["metadata"][key] for key in ("name", "uid")}
    ]
    return manifest


def pod(name, by, phase="Running", **metadata):
    spec = TEMPLATE["spec"] | ({} if phase == "Pending" else {"nodeName": "n"})
    found = thing("Pod", name, spec=spec, status={"phase": phase})
    found["metadata"] |= metadata
    return owned(found, by)


def condition(kind, reason=""):
    return {"conditions": [{"type": kind, "status": "True", "reason": reason, "lastTransitionTime": CREATED}]}


def batch_job(name="train", /, **fields):
    return new_job("Job", name, **{"template": TEMPLATE, **fields})


def replicated(name, replicas, parallelism=2, **fields):
    job = {"spec": {"parallelism": parallelism, "completions": parallelism, "template": TEMPLATE}}
    return {"name": name, "replicas": replicas, "template": job, **fields}


def subject(manifest):
    return f"{manifest['kind']}/team/{manifest['metadata']['name']}"
