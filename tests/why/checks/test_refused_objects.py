"""Which Jobs get no Pods because their Workload or PodGroup is refused: the real Job controller judges."""

import time
from itertools import product

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.finding import Stage
from ganger.why.checks.runner import findings_of
from support.api_servers.real_api_server import Gates, needs_pod_groups, wait_until
from support.api_servers.recorded_tables import assert_as_recorded, recorded_table
from support.api_servers.shared_planes import shared_api_server
from support.objects.gang_jobs import GANG, TEMPLATE_NAME, nodes_in_racks
from support.questions.asking import answer, case_of, codes
from tests.schedule.test_gangs_of_kueue import owned_by
from tests.schedule.test_rules import manifest

REFUSED = "controller.objectRefused"
SCHEDULING = "scheduling.k8s.io/v1beta1"
CLASSES = [
    {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": name}, **fields}
    for name, fields in (("high", {"value": 10**9}), ("polite", {"value": 5, "preemptionPolicy": "Never"}))
]
NAMES = {
    "short": "j{:03}",
    "dotted": "j{:03}.a",
    "57 long": "j{:03}" + "x" * 53,
    "58 long": "j{:03}" + "x" * 54,
}
PRIORITIES = ("", "high", "polite", "system-cluster-critical", "absent")
WAYS = ("plain", "gang", "suspended", "own group", "owned", "joins", "joins second")


def job(name, priority_class="", way="gang"):
    pod = {"restartPolicy": "Never", "containers": [{"name": "main", "image": "app"}]}
    spec, metadata = {"parallelism": 2, "completions": 2, "template": {"spec": pod}}, {}
    if priority_class:
        pod["priorityClassName"] = priority_class
    if way == "gang":
        spec["scheduling"] = GANG
    if way == "suspended":
        spec["suspend"] = True
    if way == "own group":
        pod["schedulingGroup"] = {"podGroupName": "mine"}
    if way in ("owned", "joins", "joins second"):
        parent = "shared" if way == "joins second" else name
        owner = {"apiVersion": "example.org/v1", "kind": "Pipeline", "name": parent, "uid": parent}
        metadata["ownerReferences"] = [{**owner, "controller": True}]
    if way.startswith("joins"):
        metadata["annotations"] = {TEMPLATE_NAME: "ranks"}
    return manifest("batch/v1", "Job", name, spec, **metadata)


def workload_of_parent(name, priority_class=""):
    template = {"name": "ranks", "schedulingPolicy": {"gang": {"minCount": 2}}}
    if priority_class:
        template["priorityClassName"] = priority_class
    parent = {"apiGroup": "example.org", "kind": "Pipeline", "name": name}
    return manifest(SCHEDULING, "Workload", name, {"controllerRef": parent, "podGroupTemplates": [template]})


def first_on_template(*, has_policy=True):
    """A Workload, the Job that joined it first, and that Job's PodGroup."""
    first = job("first", way="joins second")
    spec = {"schedulingPolicy": {"gang": {"minCount": 2}}, "priority": 0}
    spec["workloadRef"] = {"workloadName": "shared", "templateName": "ranks"}
    if has_policy:
        spec["preemptionPolicy"] = "PreemptLowerPriority"
    group = manifest(SCHEDULING, "PodGroup", "shared-ranks-7d4b", spec, **owned_by(first))
    return [workload_of_parent("shared"), first, group]


def spread():
    """Return the Jobs by their descriptions, and the Workloads that they join."""
    jobs, workloads = {}, []
    for number, (form, priority_class, way) in enumerate(product(NAMES, PRIORITIES, WAYS)):
        name = NAMES[form].format(number)
        jobs[f"{form} name, class {priority_class or '-'}, {way}"] = job(name, priority_class, way)
        if way == "joins":
            workloads.append(workload_of_parent(name, priority_class))
    return jobs, workloads


def submit(server, *objects):
    for each in objects:
        plural = {"PriorityClass": "priorityclasses"}.get(
            each["kind"], f"namespaces/default/{each['kind'].lower()}s"
        )
        kept = ("name", "annotations", "ownerReferences")
        metadata = {field: value for field, value in each["metadata"].items() if field in kept}
        server.post(f"/apis/{each['apiVersion']}/{plural}", {**each, "metadata": metadata})


def jobs_with_pods(server):
    pods = server.client.get("/api/v1/namespaces/default/pods").json()["items"]
    return {each["metadata"]["labels"]["job-name"] for each in pods}


def verdicts_of_controller(server):
    jobs, workloads = spread()
    submit(server, *CLASSES, *workloads, workload_of_parent("shared"), job("witness", way="plain"))
    wait_until(lambda: "witness" in jobs_with_pods(server), "the Job controller runs")
    submit(server, job("first", way="joins second"))
    wait_until(lambda: "first" in jobs_with_pods(server), "the first Job has its Pods")
    submit(server, *jobs.values())
    time.sleep(5)  # a Job that is refused leaves no trace to wait for
    for each in jobs.values():
        if each["spec"].get("suspend"):
            path = f"/apis/batch/v1/namespaces/default/jobs/{each['metadata']['name']}"
            merge = {"Content-Type": "application/merge-patch+json"}
            server.client.patch(path, json={"spec": {"suspend": False}}, headers=merge).raise_for_status()
    submit(server, job("last", way="plain"))
    wait_until(lambda: "last" in jobs_with_pods(server), "the last Job has its Pods")
    time.sleep(5)
    started = jobs_with_pods(server)
    return {
        words: "Pods" if each["metadata"]["name"] in started else "no Pods" for words, each in jobs.items()
    }


@needs_pod_groups
@pytest.mark.parametrize("gates", Gates)
def test_the_real_job_controller_acts_as_recorded(tmp_path, request, gates):
    with shared_api_server(tmp_path, controllers="job", gates=gates) as server:
        assert_as_recorded(request, f"jobs-1.37-{gates}", verdicts_of_controller(server))


def gets_pods(case):
    stopping = (each for each in findings_of(case) if each.needs_change)
    return not any(each.code == REFUSED or each.stage is Stage.CREATION for each in stopping)


@pytest.mark.parametrize("gates", Gates)
def test_ganger_expects_pods_for_the_jobs_that_got_them(gates):
    jobs, workloads = spread()
    others = first_on_template()
    if gates is Gates.BETA:
        del others[-1]
        for each in jobs.values():
            each["spec"].pop("scheduling", None)  # as the API server does
    objects = [*nodes_in_racks(1, minor=37), *CLASSES, *workloads, *others, *jobs.values()]
    with case_of(objects, "Job/default/first") as first:
        cases = {
            words: first.for_other_job(Ref("Job", "default", each["metadata"]["name"]))
            for words, each in jobs.items()
        }
        ours = {words: "Pods" if gets_pods(case) else "no Pods" for words, case in cases.items()}
    assert ours == recorded_table(f"jobs-1.37-{gates}")


def why(asked, *others, minor=37, forks=0):
    objects = [*nodes_in_racks(1, minor=minor), *CLASSES, *others, asked]
    return answer(objects, f"Job/default/{asked['metadata']['name']}", forks=forks)


@pytest.mark.parametrize("minor", [None, 38])
@pytest.mark.parametrize("asked", [job("a.b"), job("a", "system-node-critical")], ids=["dot", "priority"])
def test_later_and_unknown_versions_accept_the_objects(asked, minor):
    assert REFUSED not in dict(codes(why(asked, minor=minor)))


@pytest.mark.parametrize(
    ("mode", "length", "status"), [("Indexed", 58, "blocks"), ("Indexed", 57, None), ("NonIndexed", 58, None)]
)
def test_1_36_makes_a_workload_only_for_an_indexed_job_and_without_its_priority(mode, length, status):
    asked = job("x" * length, "system-node-critical", "plain")
    asked["spec"]["completionMode"] = mode
    other = job("other", way="plain")
    spec = {"podGroupTemplates": [{"name": "other-pgt-0", "schedulingPolicy": {"gang": {"minCount": 2}}}]}
    made = manifest("scheduling.k8s.io/v1alpha2", "Workload", "other-7d4b", spec, **owned_by(other))
    assert dict(codes(why(asked, other, made, minor=36))).get(REFUSED) == status


@pytest.mark.parametrize(
    ("others", "status"),
    [
        pytest.param(first_on_template(), "blocks", id="groups have a policy"),
        pytest.param(first_on_template(has_policy=False), None, id="groups have none"),
        pytest.param([], "unknown", id="there is no group"),
    ],
)
def test_a_class_that_never_preempts_is_refused_only_with_the_gate_for_policies(others, status):
    assert dict(codes(why(job("a", "polite"), *others))).get(REFUSED) == status


def test_the_owner_of_two_jobs_on_one_template_has_the_cause_too():
    objects = [*nodes_in_racks(1, minor=37), *first_on_template(), job("second", way="joins second")]
    assert codes(answer(objects, "Pipeline/default/shared", forks=20))[0] == (REFUSED, "blocks")


def test_a_job_that_started_before_the_gate_was_on_needs_no_workload():
    started = job("a.b", way="plain") | {"status": {"startTime": "2026-01-01T00:00:00Z"}}
    assert REFUSED not in dict(codes(why(started, *first_on_template())))


@pytest.mark.parametrize(
    ("asked", "remedy"),
    [
        (job("a", "system-cluster-critical"), "with PriorityClass high"),
        (job("a", "polite"), "without priorityClassName"),
        (job("a", way="joins second"), "delete Job first"),
        (job("a", way="joins second"), f"without the annotation {TEMPLATE_NAME}"),
    ],
)
def test_the_remedies_let_the_job_start(asked, remedy):
    told = why(asked, *first_on_template(), forks=20)
    assert codes(told)[0] == (REFUSED, "blocks")
    assert [each.proved for each in told.would_help if remedy in each.change] == [True]


@pytest.mark.parametrize("name", ["a.b", "x" * 56 + ".yz", "x" * 63])
def test_the_proposed_name_is_accepted(name):
    proposed = why(job(name), forks=20).would_help[0].change.rpartition("such as ")[2]
    assert REFUSED not in dict(codes(why(job(proposed))))


@pytest.mark.parametrize(("prefix", "proposed"), [("a.b-", "a-b-"), ("x" * 53, "x" * 52)])
def test_a_job_with_a_generated_name_is_told_to_change_its_prefix(prefix, proposed):
    asked = job(f"{prefix}7d4bq")
    asked["metadata"]["generateName"] = prefix
    assert why(asked, forks=20).would_help[0].change.endswith(f"generateName, such as {proposed}")
