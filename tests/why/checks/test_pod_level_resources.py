"""The resources of a Pod itself, beside LimitRanges: a real API server judges defaults and refusals."""

import random

import pytest

from ganger.domain.kube.quantities import to_milli
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.interpreting.admission.pods import pod_faults, set_template_defaults
from ganger.interpreting.creation.defaults import with_pod_defaults
from ganger.interpreting.creation.limit_ranges import broken_bounds
from ganger.interpreting.workloads.creation.missing_pods import decode_pod_spec
from ganger.interpreting.workloads.validation.batch import BatchJob
from ganger.interpreting.workloads.validation.batch_rules import job_faults
from support.api_servers.real_api_server import needs_assets
from support.api_servers.recorded_tables import assert_as_recorded, recorded_table
from support.api_servers.shared_planes import shared_api_server
from support.objects.gang_jobs import nodes_in_racks
from support.questions.asking import answer, codes
from tests.schedule.test_rules import manifest, pod

LIMITS = {
    "none": [],
    "request": [{"type": "Container", "defaultRequest": {"cpu": "100m"}}],
    "limit": [{"type": "Container", "default": {"cpu": "2", "memory": "1Gi"}}],
    "pod-max": [{"type": "Pod", "max": {"cpu": "3"}}],
    "pod-min": [
        {"type": "Container", "defaultRequest": {"cpu": "100m"}},
        {"type": "Pod", "min": {"cpu": "1"}},
    ],
}
"""The entries of the LimitRange of each namespace."""

AMOUNTS = {
    "cpu": ("0", "500m", "1", "2", "4"),
    "memory": ("1Gi", "1.1Gi", "4Gi"),
    "hugepages-2Mi": ("2Mi", "8Mi"),
}


def some_resources(choice, *, of_pod):
    resources = {}
    for name, amounts in AMOUNTS.items():
        if choice.random() < (0.15 if name.startswith("hugepages") else 0.55):
            upper = amounts[len(amounts) // 3 :] if of_pod else amounts[:-1] or amounts
            low, high = sorted((choice.choice(upper), choice.choice(upper)), key=to_milli)
            sides = choice.choice(({"requests": low}, {"limits": high}, {"requests": low, "limits": high}))
            for side, amount in sides.items():
                resources.setdefault(side, {})[name] = amount
    return resources


def spread(count=150):
    """Yield a description, the namespace and the spec of each Pod."""
    choice = random.Random(37)
    for _ in range(count):
        spec = {"restartPolicy": "Never", "resources": some_resources(choice, of_pod=True)}
        namespace = choice.choice(list(LIMITS))
        words = [namespace, f"pod({describe(spec['resources'])})"]
        for name in ("main", *choice.sample(("second", "init", "sidecar"), choice.randrange(3))):
            container = {"name": name, "image": "app", "resources": some_resources(choice, of_pod=False)}
            if name == "sidecar":
                container["restartPolicy"] = "Always"
            spec.setdefault("initContainers" if name in ("init", "sidecar") else "containers", []).append(
                container
            )
            words.append(f"{name}({describe(container['resources'])})")
        yield " ".join(words), namespace, spec


def describe(resources, show=str):
    sides = ((side, resources.get(side) or {}) for side in ("requests", "limits"))
    return " ".join(f"{side[0]}.{name}={show(each[name])}" for side, each in sides for name in sorted(each))


def job_of(spec):
    return manifest("batch/v1", "Job", "train", {"template": {"spec": spec}})


def limit_range(namespace):
    return manifest("v1", "LimitRange", "defaults", {"limits": LIMITS[namespace]})


def verdict(*, is_job_valid, invalid_fields, is_forbidden, resources):
    job = "" if is_job_valid else "invalid template; "
    if invalid_fields:
        return f"{job}invalid {' '.join(sorted(set(invalid_fields)))}"
    return job + ("forbidden" if is_forbidden else f"created({describe(resources or {}, to_milli)})")


def verdict_of_ganger(namespace, spec, minor):
    created = with_pod_defaults(spec, [limit_range(namespace)], None, ClusterVersion(minor, "server"))
    decoded = decode_pod_spec(created)
    decoded.meta.namespace = namespace
    set_template_defaults(decoded)
    return verdict(
        is_job_valid=not any(job_faults(BatchJob.read(job_of(spec)))),
        invalid_fields=[each.field for each in pod_faults(decoded)],
        is_forbidden=any(broken_bounds(created, limit_range(namespace))),
        resources=created["resources"],
    )


def verdict_of_server(client, namespace, spec):
    job = {**job_of(spec), "metadata": {"name": "train"}}
    of_job = client.post(f"/apis/batch/v1/namespaces/{namespace}/jobs?dryRun=All", json=job)
    body = {"metadata": {"name": "pod"}, "spec": spec}
    reply = client.post(f"/api/v1/namespaces/{namespace}/pods?dryRun=All", json=body)
    assert {of_job.status_code, reply.status_code} <= {201, 403, 422}, (of_job.text, reply.text)
    causes = reply.json()["details"]["causes"] if reply.status_code == 422 else ()
    return verdict(
        is_job_valid=of_job.is_success,
        invalid_fields=[each["field"] for each in causes],
        is_forbidden=reply.status_code == 403,
        resources=reply.json().get("spec", {}).get("resources"),
    )


def verdicts_of_server(server, pods):
    for namespace, limits in LIMITS.items():
        server.post("/api/v1/namespaces", {"metadata": {"name": namespace}})
        defaults = {"metadata": {"name": "defaults"}, "spec": {"limits": limits}}
        server.post(f"/api/v1/namespaces/{namespace}/limitranges", defaults)
    return {words: verdict_of_server(server.client, *each) for words, *each in pods}


def table_of(minor):
    return "pod-level-since-1.37" if minor >= 37 else "pod-level-before-1.37"


@needs_assets
def test_a_real_api_server_answers_as_recorded(tmp_path, request):
    with shared_api_server(tmp_path) as server:
        minor = int(server.client.get("/version").json()["minor"].rstrip("+"))
        assert_as_recorded(request, table_of(minor), verdicts_of_server(server, spread()))


@pytest.mark.parametrize("minor", [34, 36, 37, 38])
def test_ganger_defaults_and_refuses_as_the_api_server_did(minor):
    ours = {words: verdict_of_ganger(*each, minor) for words, *each in spread()}
    assert ours == recorded_table(table_of(minor))


def cluster_with(own, container, namespace, minor):
    containers = [{"name": "main", "image": "app", "resources": container}]
    spec = {"restartPolicy": "Never", "resources": own, "containers": containers}
    return [*nodes_in_racks(1, minor=minor), pod("other"), limit_range(namespace), job_of(spec)]


@pytest.mark.parametrize(("minor", "fits"), [(36, False), (37, True)])
def test_the_request_of_a_limit_range_replaces_the_limit_of_the_pod_since_1_37(minor, fits):
    told = answer(cluster_with({"limits": {"cpu": "64"}}, {}, "request", minor), "Job/default/train")
    assert dict(codes(told))["scheduling.room"] == ("cleared" if fits else "blocks")


@pytest.mark.parametrize(
    ("own", "container", "namespace", "raised"),
    [
        ({"requests": {"cpu": "1"}}, {"limits": {"cpu": "3"}}, "none", "requests.cpu: 3"),
        ({"limits": {"cpu": "1"}}, {"requests": {"cpu": "3"}}, "none", "limits.cpu: 3"),
        ({"limits": {"cpu": "1"}}, {}, "limit", "limits.cpu: 2"),
    ],
)
def test_a_pod_below_its_containers_gets_a_remedy_that_works(own, container, namespace, raised):
    told = answer(cluster_with(own, container, namespace, 37), "Job/default/train", forks=20)
    assert codes(told)[0] == ("creation.invalidTemplate", "blocks")
    assert ("LimitRange defaults" in told.findings[0].text) == (namespace != "none")
    assert raised in told.would_help[0].change
    assert told.would_help[0].proved
