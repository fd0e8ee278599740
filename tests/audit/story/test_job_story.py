"""The story of a job has every stage, also after the job is deleted."""

from contextlib import closing

import pytest
from fastapi.testclient import TestClient

from ganger.api.app import create_app
from ganger.api.clusters import Clusters
from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Ref
from ganger.history.excerpt import Excerpt
from support.objects.build import node, pod
from support.objects.job_objects import TEMPLATE, batch_job, owned
from support.questions.asking import report
from support.questions.creating import thing
from support.running.observed import added, observed, recorded, refused

NO_GPU = "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."
FAILED = {"type": "Failed", "status": "True", "reason": "DeadlineExceeded", "message": "too long"}


def _job_lifecycle():
    """A Job that meets an obstacle at each stage, fails and is deleted."""
    job = next(each for each in report("suspended") if each["kind"] == "Job")
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "tune", "uid": job["metadata"]["uid"]}
    resumed = {**job, "spec": {**job["spec"], "suspend": False}, "status": {}}
    warning = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "tune.1", "namespace": "team-ba", "uid": "event-1"},
        "involvedObject": {**owner, "namespace": "team-ba"},
        "type": "Warning",
        "reason": "FailedCreate",
        "message": 'pods "tune-0" is forbidden: exceeded quota: cap',
        "source": {"component": "job-controller"},
    }
    pods = [pod(f"tune-{each}", gpu=4, namespace="team-ba") for each in range(2)]
    for each in pods:
        each["metadata"] |= {"uid": each["metadata"]["name"], "ownerReferences": [owner]}
    bound = [{**each, "spec": {**each["spec"], "nodeName": "large"}} for each in pods]
    container = {"name": "main", "image": "trainer:3", "state": {"waiting": {"reason": "ImagePullBackOff"}}}
    stuck = [{**each, "status": {"phase": "Pending", "containerStatuses": [container]}} for each in bound]
    steps = [
        ("ADDED", [node("small"), job, pod("tune-of-another", namespace="team-ba", node="small")]),
        ("MODIFIED", [resumed]),
        ("ADDED", [warning]),
        ("ADDED", pods),
        ("MODIFIED", [refused(each, NO_GPU) for each in pods]),
        ("ADDED", [node("large", gpu=8)]),
        ("MODIFIED", bound),
        ("MODIFIED", stuck),
        ("MODIFIED", [{**resumed, "status": {"conditions": [FAILED]}}]),
        ("DELETED", [*stuck, resumed]),
    ]
    return [{"type": change, "object": each} for change, objects in steps for each in objects]


@pytest.fixture
def excerpt(tmp_path):
    with observed(tmp_path, _job_lifecycle()) as cluster:
        yield Excerpt(cluster, Ref("Job", "team-ba", "tune"))


def _text_without_cause(item):
    return item.text.removeprefix(f"{item.findings[0].summary}; ") if item.findings else item.text


def test_the_story_of_a_deleted_job_has_every_stage(excerpt):
    told = [
        (_text_without_cause(each), each.findings[0].stage if each.findings else None)
        for each in build_story_page(excerpt).items
    ]
    assert told == [
        ("Job tune wants 2 Pods, suspended", "controller"),
        ("Job tune resumed", None),
        (
            'job-controller says of Job tune: FailedCreate: pods "tune-0" is forbidden: exceeded quota: cap',
            "creation",
        ),
        ("2 Pods were created", None),
        (
            (
                f"default-scheduler says of Pod tune-0: Unschedulable: {NO_GPU} (the same for 1 other Pod)"
                "; 2 rejections; it started after node large was created"
            ),
            "scheduling",
        ),
        ("2 Pods were bound to large", None),
        (
            "kubelet says of Pod tune-0: container main waits: ImagePullBackOff (the same for 1 other Pod)",
            "startup",
        ),
        ("Job tune failed: DeadlineExceeded: too long", "startup"),
        ("2 Pods were deleted", None),
        ("Job tune deleted", None),
    ]


@pytest.mark.parametrize("unread", ["", "Job"], ids=["job was read", "only its Pods were read"])
def test_history_route_of_deleted_job_includes_all_its_pods(tmp_path, unread):
    with (
        observed(
            tmp_path, [each for each in _job_lifecycle() if each["object"]["kind"] != unread]
        ) as cluster,
        closing(Clusters(cluster.log.store, "observed", clock=lambda: cluster.clock, work=False)) as clusters,
        TestClient(create_app(clusters), base_url="http://localhost") as client,
    ):
        url = "/ganger/v1/namespaces/team-ba/jobs/tune/history"
        assert "2 Pods were deleted" in [
            each["text"] for each in client.get(f"{url}?view=story").json()["items"]
        ]
        assert len(client.get(f"{url}?type=PodPlaced").json()["items"]) == 2
        assert client.get(url.replace("tune", "other")).status_code == 404


@pytest.mark.parametrize("other", ["tune-1", "tune-9", "tune-more"])
def test_job_keeps_its_pods_beside_a_job_whose_name_begins_like_theirs(tmp_path, other):
    jobs = [batch_job(name, completions=2, completionMode="Indexed") for name in ("tune", other)]
    pods = [
        owned(thing("Pod", f"{each['metadata']['name']}-1-bcdfg", spec=TEMPLATE["spec"]), each)
        for each in jobs
    ]
    changes = [*added(*jobs, *pods), *({"type": "DELETED", "object": each} for each in pods)]
    with observed(tmp_path, changes) as cluster:
        assert Excerpt(cluster, Ref("Job", "team", "tune")).subjects == [
            "Job/team/tune",
            "Pod/team/tune-1-bcdfg",
        ]


def test_story_of_a_snapshot_dates_a_creation_by_its_timestamp(tmp_path):
    job, later = batch_job("tune"), node("n")
    job["metadata"]["creationTimestamp"], later["metadata"]["creationTimestamp"] = (
        f"2026-01-0{day}T00:00:00Z" for day in (1, 2)
    )
    with observed(tmp_path, added(job, later), listed=True) as cluster:
        assert (
            build_story_page(Excerpt(cluster, Ref("Job", "team", "tune")))
            .items[0]
            .time.startswith("2026-01-01")
        )


def test_job_history_excludes_unrelated_pod_with_similar_name(excerpt):
    assert excerpt.subjects == ["Job/team-ba/tune", "Pod/team-ba/tune-0", "Pod/team-ba/tune-1"]
    assert [each.summary for each in excerpt.history_entries()][:2] == [
        "Job tune wants 2 Pods, suspended",
        "Job tune resumed",
    ]


def test_wait_has_the_size_of_the_job_before_all_its_pods_exist(tmp_path):
    template = {"spec": pod("template", gpu=8)["spec"]}
    job = batch_job(template=template, parallelism=4, completions=4, completionMode="Indexed")
    pods = [owned(thing("Pod", f"train-{index}", **template), job) for index in range(3)]
    for index, each in enumerate(pods):
        each["metadata"]["labels"] = {"batch.kubernetes.io/job-completion-index": str(index)}
    for each, name in zip(pods, ("n0", "n1"), strict=False):
        each["spec"] = each["spec"] | {"nodeName": name}
    changes = added(node("n0", gpu=8), node("n1", gpu=8), job, *pods[:2], refused(pods[2], NO_GPU))
    with observed(tmp_path, changes) as cluster:
        wait = build_story_page(Excerpt(cluster, Ref("Job", "team", "train"))).items[-1]
    assert "needs 4 nodes" in wait.findings[0].summary


def test_preemptor_of_equal_priority_is_in_the_way_but_does_not_overtake(tmp_path):
    changes = recorded("kueue/preempted")
    for change in changes:
        if change["object"]["kind"] in ("Workload", "Pod"):
            change["object"]["spec"]["priority"] = 0
    rivals = []
    with observed(tmp_path, changes) as cluster:
        build_story_page(Excerpt(cluster, Ref("Job", "default", "batch")), on_blockers=rivals.append)
    assert (rivals[-1].jobs, rivals[-1].rivals.overtakers) == (["Job/default/urgent"], {})
