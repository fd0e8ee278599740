"""The service or Job `web`, for a GpuCluster."""

import msgspec

from ganger.domain import events as ev
from ganger.interpreting.workloads.jobs.registry import READER_OF
from ganger.interpreting.workloads.jobs.summaries import parse_and_summarize_job
from ganger.testing.manifests import pod


def replica(name, kind="Deployment", template="v1", gpu=8, **spec):
    made = pod(name, gpu=gpu, labels={"pod-template-hash": template}, **spec)
    kind, owner = ("ReplicaSet", f"web-{template}") if kind == "Deployment" else (kind, "web")
    reference = {"apiVersion": "apps/v1", "kind": kind, "name": owner, "uid": "u", "controller": True}
    made["metadata"]["ownerReferences"] = [reference]
    return [made]


def observe(cluster, kind, spec, status=(), **metadata):
    """The watch reports the controller `web`; without a `spec`, that it is gone."""
    about = {"key": "default/web", "kind": "Job.batch" if kind == "Job" else f"{kind}.apps", "uid": "u"}
    head = {"apiVersion": "batch/v1" if kind == "Job" else "apps/v1", "kind": kind}
    metadata |= {"name": "web", "namespace": "default", "uid": "u"}
    whole_spec = {"template": {"spec": {"containers": [{"name": "main"}]}}, **(spec or {})}
    manifest = {**head, "metadata": metadata, "spec": whole_spec, "status": dict(status)}
    body = msgspec.Raw(parse_and_summarize_job(READER_OF[about["kind"]], msgspec.json.encode(manifest)).body)
    cluster.append(ev.ObjectGone(**about) if spec is None else ev.ObjectObserved(object=body, **about))
    return cluster.run(0)
