"""Jobs that lack Pods, the objects that decide their creation, and what ganger finds of them."""

from contextlib import contextmanager

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.finding import Stage
from ganger.why.case.case import Case
from ganger.why.checks.registry import checks_of
from support.running.observed import added, observed

CREATED = "2026-01-01T00:00:00Z"


def thing(kind, name, *, api="v1", namespace="team", **fields):
    metadata = {"name": name, "uid": f"uid-{name}", "creationTimestamp": CREATED}
    return {
        "apiVersion": api,
        "kind": kind,
        "metadata": metadata | ({"namespace": namespace} if namespace else {}),
        **fields,
    }


def spec_of(requests=None, limits=None, **fields):
    resources = {"requests": requests or {}, "limits": limits or {}}
    return {
        "restartPolicy": "Never",
        "containers": [{"name": "main", "image": "i", "resources": resources}],
        **fields,
    }


def job(spec, count=2, *, name="train", namespace="team", **fields):
    wanted = {"parallelism": count, "completions": count, "template": {"spec": spec}, **fields}
    return thing("Job", name, api="batch/v1", namespace=namespace, spec=wanted)


@contextmanager
def case_of(folder, *objects, kind="Job", namespace="team"):
    """The Case of the job `train` in a list of `objects`."""
    with observed(folder, added(*objects), listed=True) as cluster:
        yield Case(cluster, cluster.state, cluster.state.at, Ref(kind, namespace, "train"))


def creation_findings(case):
    return [each for check in checks_of(Stage.CREATION) if check.applies(case) for each in check.run(case)]
