"""A submitted job gets the Pods and groups that its controllers would make."""

import pytest

from ganger.domain.errors import BadRequest
from ganger.testing.manifests import GPU, group, topology_constraint
from support.objects.job_objects import owned
from support.objects.submitted_jobs import (
    KUEUE,
    QUEUE,
    VOLCANO,
    cluster_of,
    deployment,
    job,
    kai_queue,
    kueue,
    lone_pod,
    ray_cluster,
    spec_of,
    thing,
    verdict,
    volcano_queues,
)
from support.questions.asking import answer

IN_RACK = {
    "schedulingPolicy": {"gang": {"minCount": 2}},
    "schedulingConstraints": {"topology": [{"key": "rack"}]},
}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(("gpus", "expected"), [(4, (True, None)), (8, (False, "scheduling.topology"))])
@pytest.mark.parametrize("where", ["submitted", "in the cluster", "spec.scheduling"])
def test_submitted_gang_with_rack_constraint_starts_only_if_one_rack_fits(submit, where, gpus, expected):
    gang = group("gang", 2, namespace="default", **topology_constraint("rack"))
    named = job(2, gpus, schedulingGroup={"podGroupName": "gang"})
    objects, manifests = {
        "submitted": ([], [gang, named]),
        "in the cluster": ([gang], [named]),
        "spec.scheduling": ([], [job(2, gpus, own={"scheduling": IN_RACK})]),
    }[where]
    assert verdict(submit(cluster_of(*objects), *manifests)) == expected


def test_why_applies_rack_constraint_to_future_pods_of_suspended_job():
    suspended = job(2, 8, own={"scheduling": IN_RACK, "suspend": True})
    told = answer(cluster_of(suspended), "Job/default/train")
    need = "it needs 2 nodes with 8 nvidia.com/gpu in one rack"
    assert any(need in clause for each in told.findings for clause in each.clauses)


@pytest.mark.parametrize(("minimum", "starts"), [(2, True), (3, False)])
@pytest.mark.parametrize("api", ["scheduling.x-k8s.io/v1alpha1", VOLCANO])
def test_min_member_of_volcano_or_coscheduling_pod_group_decides_start(submit, api, minimum, starts):
    naming = {"labels": {"scheduling.x-k8s.io/pod-group": "gang"}}, "plugins"
    if api == VOLCANO:
        naming = {"annotations": {"scheduling.k8s.io/group-name": "gang"}}, "volcano"
    manifests = (
        thing(api, "PodGroup", "gang", {"minMember": minimum}),
        job(3, 8, of_pods=naming[0], schedulerName=naming[1]),
    )
    assert verdict(submit(cluster_of(*volcano_queues(99)), *manifests))[0] is starts


@pytest.mark.parametrize(("capability", "expected"), [(4, (False, "queue.overLimit")), (8, (True, None))])
@pytest.mark.parametrize("kind", ["Volcano's Job", "Job"])
def test_volcano_queue_capability_is_checked_against_all_pods_of_a_job(submit, kind, capability, expected):
    tasks = [{"name": "w", "replicas": 2, "template": {"spec": spec_of(4)}}]
    manifest = thing("batch.volcano.sh/v1alpha1", "Job", "train", {"queue": "small", "tasks": tasks})
    if kind == "Job":
        notes = {"annotations": {"scheduling.volcano.sh/queue-name": "small"}}
        manifest = job(2, 4, of_pods=notes, schedulerName="volcano")
    assert verdict(submit(cluster_of(*volcano_queues(capability)), manifest)) == expected


@pytest.mark.parametrize(
    ("queue", "labels", "expected"),
    [
        pytest.param(kai_queue("a", limit=4), {}, (False, "queue.overLimit"), id="over the limit"),
        pytest.param(kai_queue("a", limit=8, quota=0), {}, (True, None), id="over the quota"),
        pytest.param(
            kai_queue("a", quota=0),
            {"kai.scheduler/preemptibility": "non-preemptible"},
            (False, "queue.overLimit"),
            id="over the quota, and not preemptible",
        ),
        pytest.param(kai_queue("b"), {}, (False, "queue.unusable"), id="no such Queue"),
    ],
)
def test_kai_queue_limits_are_checked_against_all_pods_of_a_job(submit, queue, labels, expected):
    manifest = job(
        2, 4, of_job={"labels": {"kai.scheduler/queue": "a", **labels}}, schedulerName="kai-scheduler"
    )
    assert verdict(submit(cluster_of(queue), manifest)) == expected


@pytest.mark.parametrize(("gpus", "starts"), [("0", False), (1, None)])
def test_gpu_fraction_job_is_refused_without_a_gpu_and_doubted_with_one(submit, gpus, starts):
    manifest = job(1, 0, of_pods={"annotations": {"gpu-fraction": "0.5"}}, schedulerName="kai-scheduler")
    assert verdict(submit(cluster_of(kai_queue("default-queue"), gpus=gpus), manifest))[0] is starts


@pytest.mark.parametrize("manifest", [job(1, 8), lone_pod("train", 8)], ids=["Job", "Pod"])
@pytest.mark.parametrize(
    ("queue", "quota", "expected"),
    [("default", 4, (False, "queue.quotaExceeded")), ("default", 8, (True, None)), ("main", 4, (True, None))],
)
def test_job_without_queue_label_uses_only_a_local_queue_named_default(
    submit, manifest, queue, quota, expected
):
    submitted = submit(cluster_of(*kueue(quota, queue)), manifest)
    assert verdict(submitted) == expected
    assert ["LocalQueue default" in each for each in submitted[0].assumed] == [True] * (queue == "default")


@pytest.mark.parametrize(("grouped", "starts"), [(False, [True, False]), (True, [False, False])])
def test_kueue_admits_single_pods_in_turn_and_a_group_as_a_whole(submit, grouped, starts):
    labels = {QUEUE: "main", **({"kueue.x-k8s.io/pod-group-name": "g"} if grouped else {})}
    notes = {"kueue.x-k8s.io/pod-group-total-count": "2"} if grouped else {}
    pods = (lone_pod(name, 4, labels=labels, annotations=notes) for name in "ab")
    assert [each.starts for each in submit(cluster_of(*kueue(4)), *pods)] == starts


@pytest.mark.parametrize(
    ("minimum", "count", "gpus", "limit", "starts"),
    [
        pytest.param(3, 3, 1, 4, True, id="it fits"),
        pytest.param(3, 2, 1, 4, False, id="too few Pods"),
        pytest.param(3, 3, 2, 4, False, id="over the limit together"),
        pytest.param(3, 3, 8, 99, False, id="too few nodes"),
    ],
)
def test_volcano_judges_the_single_pods_of_a_gang_together(submit, minimum, count, gpus, limit, starts):
    gang = thing(VOLCANO, "PodGroup", "gang", {"minMember": minimum, "queue": "small"})
    member = {"scheduler": "volcano", "annotations": {"scheduling.k8s.io/group-name": "gang"}}
    pods = (lone_pod(f"p{number}", gpus, **member) for number in range(count))

    found = submit(cluster_of(*volcano_queues(limit), gang | {"status": {"phase": "Inqueue"}}), *pods)

    assert [each.starts for each in found] == [starts] * count
    assert {verdict([each])[1] == "scheduling.minimum" for each in found} == {count < minimum}


def test_a_volcano_pod_group_that_comes_with_its_pods_leaves_only_its_quota_open(submit):
    member = {"scheduler": "volcano", "annotations": {"scheduling.k8s.io/group-name": "gang"}}
    gang = thing(VOLCANO, "PodGroup", "gang", {"minMember": 2})

    found = submit(cluster_of(*volcano_queues(4)), gang, *(lone_pod(name, 1, **member) for name in "ab"))

    assert [each.not_judged.endswith("the quota of its queue may decide") for each in found] == [True, True]


def test_single_pod_is_checked_against_resource_quota_and_volcano_queue(submit):
    quota = thing("v1", "ResourceQuota", "gpus", {"hard": {f"requests.{GPU}": "4"}})
    quota["status"] = {"hard": quota["spec"]["hard"], "used": {f"requests.{GPU}": "0"}}
    notes = {"scheduling.volcano.sh/queue-name": "small"}
    pods = lone_pod("a", 8), lone_pod("b", 2, scheduler="volcano", annotations=notes), lone_pod("c", 2)
    found = submit(cluster_of(quota, *volcano_queues(1)), *pods)
    assert [verdict([each]) for each in found] == [
        (False, "creation.quotaExceeded"),
        (False, "queue.overLimit"),
        (True, None),
    ]


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("objects", "manifest", "doubt"),
    [
        pytest.param(
            [], lone_pod("a", 1, labels={QUEUE: "main"}), "no ClusterQueue was read", id="unread queues"
        ),
        pytest.param(
            [], job(1, 1, of_pods={"labels": {QUEUE: "main"}}), "admits it to main", id="of a template"
        ),
        pytest.param(
            volcano_queues(0),
            ray_cluster(labels={"volcano.sh/queue-name": "small"}),
            "queue small",
            id="the operator may choose Volcano",
        ),
        pytest.param(
            kueue(0),
            thing(
                "batch/v1",
                "CronJob",
                "c",
                {"schedule": "@daily", "jobTemplate": {"spec": job(1, 1)["spec"]}},
                labels={QUEUE: "main"},
            ),
            "queue main",
            id="Kueue ignores the label of a CronJob",
        ),
        pytest.param(
            [],
            job(
                1,
                1,
                of_pods={"annotations": {"scheduling.volcano.sh/queue-name": "a"}},
                schedulerName="volcano",
            ),
            "queue a",
            id="no Queue was read",
        ),
        pytest.param([], job(1, 1, of_pods={"labels": {"queue": "root.a"}}), "queue root.a", id="YuniKorn"),
        pytest.param(
            [], lone_pod("a", 1, labels={"yunikorn.apache.org/queue": "a"}), "queue a", id="a single Pod"
        ),
        pytest.param(
            [kai_queue("a")],
            ray_cluster(
                *({"labels": {"kai.scheduler/queue": each}} for each in "ab"), scheduler="kai-scheduler"
            ),
            "queue b",
            id="the second of two",
        ),
        pytest.param(
            kueue(8), ray_cluster({}, {"labels": {QUEUE: "main"}}), "queue main", id="of only some Pods"
        ),
        pytest.param(
            [],
            thing(
                "sparkoperator.k8s.io/v1beta2",
                "SparkApplication",
                "s",
                {"batchSchedulerOptions": {"queue": "a"}},
            ),
            "queue a",
            id="a field",
        ),
    ],
)
def test_unchecked_queue_is_named_and_makes_start_unknown(submit, objects, manifest, doubt):
    (found,) = submit(cluster_of(*objects), manifest)
    assert (found.starts, doubt in found.not_judged) == (None, True)


def test_a_job_without_labels_gets_the_queue_of_its_template(submit):
    manifest = job(1, 8, of_pods={"labels": {QUEUE: "main"}})
    assert verdict(submit(cluster_of(*kueue(4)), manifest)) == (False, "queue.quotaExceeded")


def test_unknown_priority_class_blocks_job_in_cluster_without_classes(submit):
    assert verdict(submit(cluster_of(), job(1, 1, priorityClassName="hihg"))) == (
        False,
        "creation.priorityClassMissing",
    )


@pytest.mark.parametrize(
    ("used", "expected"), [("1", (True, None)), ("2", (False, "creation.quotaExceeded"))]
)
def test_submitted_job_counts_against_job_count_quota(submit, used, expected):
    quota = thing("v1", "ResourceQuota", "jobs", {"hard": {"count/jobs.batch": "2"}})
    quota["status"] = {"hard": quota["spec"]["hard"], "used": {"count/jobs.batch": used}}
    assert verdict(submit(cluster_of(quota), job(1, 1))) == expected


@pytest.mark.parametrize(
    ("metadata", "rule"),
    [
        ({"namespace": "nosuch"}, "the Namespace does not exist"),
        ({"annotations": {"kueue.x-k8s.io/job-min-parallelism": "2"}}, "less than spec.parallelism"),
    ],
)
def test_job_with_missing_namespace_or_bad_min_parallelism_is_rejected(submit, metadata, rule):
    with pytest.raises(BadRequest, match=rule):
        submit(cluster_of(*kueue(8)), job(2, 1, of_job=metadata))


@pytest.mark.parametrize(
    "name",
    [
        "kueue.x-k8s.io/job-min-parallelism",
        "kueue.x-k8s.io/pod-group-total-count",
        "volcano.sh/network-topology-highest-tier",
    ],
)
def test_a_count_of_thousands_of_digits_is_answered_as_any_text_that_is_no_number(submit, name):
    def verdicts(text):
        notes = {name: text}
        in_group = {QUEUE: "main", "kueue.x-k8s.io/pod-group-name": "g"}
        manifests = [
            job(2, 1, of_job={"labels": {QUEUE: "main"}, "annotations": notes}),
            lone_pod("a", 1, labels=in_group, annotations=notes),
            lone_pod("b", 1, scheduler="volcano", annotations=notes),
        ]
        return [verdict(submit(cluster_of(*kueue(8), *volcano_queues(8)), each)) for each in manifests]

    assert verdicts("9" * 5000) == verdicts("many")


@pytest.mark.parametrize("text", ["9" * 19, "many"])
def test_a_job_whose_count_for_kueue_cannot_be_read_is_not_said_to_start(submit, text):
    in_group = {QUEUE: "main", "kueue.x-k8s.io/pod-group-name": "g"}
    member = lone_pod("a", 1, labels=in_group, annotations={"kueue.x-k8s.io/pod-group-total-count": text})
    notes = {"kueue.x-k8s.io/job-min-parallelism": text}
    partial_job = job(2, 1, of_job={"labels": {QUEUE: "main"}, "annotations": notes})
    starts = [submit(cluster_of(*kueue(8)), each)[0].starts for each in (member, partial_job)]
    assert starts == [None, None]


@pytest.mark.parametrize("notes", [{}, {"kueue.x-k8s.io/pod-group-total-count": "0"}])
def test_a_pod_whose_kueue_group_has_no_size_is_not_said_to_start(submit, notes):
    in_group = {QUEUE: "main", "kueue.x-k8s.io/pod-group-name": "g"}
    (answer,) = submit(cluster_of(*kueue(8)), lone_pod("a", 1, labels=in_group, annotations=notes))
    assert answer.starts is None


def test_a_percentage_may_have_thousands_of_leading_zeros(submit):
    def verdicts(percent):
        budget = thing("policy/v1", "PodDisruptionBudget", "b", {"minAvailable": percent, "selector": {}})
        spec = {
            "leaderWorkerTemplate": {"workerTemplate": {"spec": spec_of(1, restartPolicy="Always")}},
            "rolloutStrategy": {"rollingUpdateConfiguration": {"maxUnavailable": percent}},
        }
        workers = thing("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", "l", spec)
        return [each.starts for each in submit(cluster_of(), budget, workers, lone_pod("a", 1))]

    assert verdicts("0" * 5000 + "100%") == verdicts("100%")


def test_job_submitted_together_with_its_new_namespace_starts(submit):
    manifests = job(1, 1, of_job={"namespace": "new"}), thing("v1", "Namespace", "new", namespace="")
    assert verdict(submit(cluster_of(), *manifests)) == (True, None)


def test_reapplied_pod_without_defaulted_tolerations_counts_as_unchanged(submit):
    stored = lone_pod("a", 1)
    toleration = {"key": "node.kubernetes.io/not-ready", "operator": "Exists", "effect": "NoExecute"}
    stored["spec"]["tolerations"] = [toleration | {"tolerationSeconds": 300}]
    assert submit(cluster_of(stored), lone_pod("a", 1)) == ()


def job_with_labels(place, labels):
    """Return a job with 2 Pods of 1 GPU that has `labels` only at `place`."""
    inner = {"metadata": {"labels": labels}, "spec": job(2, 1)["spec"]}
    service = deployment(2, 1)
    service["spec"]["template"]["metadata"]["labels"] |= labels
    components = [{"template": job(2, 1, of_job={"labels": labels})}]
    return {
        "Deployment": service,
        "Job": job(2, 1, of_job={"labels": {"a": "b"}}, of_pods={"labels": labels}),
        "RayCluster": ray_cluster({"labels": labels}, {"labels": labels}),
        "CronJob": thing("batch/v1", "CronJob", "c", {"schedule": "* * * * *", "jobTemplate": inner}),
        "JobSet": thing(
            "jobset.x-k8s.io/v1alpha2", "JobSet", "s", {"replicatedJobs": [{"name": "a", "template": inner}]}
        ),
        "AppWrapper": thing("workload.codeflare.dev/v1beta2", "AppWrapper", "w", {"components": components}),
    }[place]


@pytest.mark.slow(one_in=8)
@pytest.mark.parametrize("place", ["Deployment", "Job", "RayCluster", "CronJob", "JobSet", "AppWrapper"])
@pytest.mark.parametrize(
    ("labels", "local_queue", "quota", "expected"),
    [
        ({QUEUE: "main"}, "main", 2, (True, None)),
        ({QUEUE: "main"}, "main", 1, (False, "queue.quotaExceeded")),
        ({QUEUE: "other"}, "main", 2, (False, "queue.objectMissing")),
        ({}, "default", 1, (False, "queue.quotaExceeded")),
        ({"queue": "mails"}, "main", 1, (True, None)),
    ],
)
def test_queue_label_in_nested_templates_selects_the_local_queue(
    submit, place, labels, local_queue, quota, expected
):
    objects = kueue(quota, local_queue)
    (covering,) = objects[1]["spec"]["resourceGroups"]
    covering["coveredResources"] += ["cpu", "memory"]
    covering["flavors"][0]["resources"] += [
        {"name": each, "nominalQuota": "9G"} for each in ("cpu", "memory")
    ]
    assert verdict(submit(cluster_of(*objects), job_with_labels(place, labels))) == expected


def test_queue_remedy_for_cron_job_sets_label_in_job_template(submit):
    (found,) = submit(cluster_of(*kueue(2)), job_with_labels("CronJob", {QUEUE: "other"}))
    assert any(
        f'set spec.jobTemplate.metadata.labels.{QUEUE} to "main"' in str(one) for one in found.would_help
    )


def test_kueue_queue_remedy_for_volcano_job_sets_label_in_pod_templates(submit):
    template = {"metadata": {"labels": {QUEUE: "other"}}, "spec": spec_of(1)}
    manifest = thing(
        "batch.volcano.sh/v1alpha1", "Job", "a", {"tasks": [{"replicas": 1, "template": template}]}
    )
    (found,) = submit(cluster_of(*kueue(2)), manifest)
    assert any(f"main, by the label {QUEUE} in its Pod templates" in str(one) for one in found.would_help)


def test_a_field_called_metadata_can_have_any_type(submit):
    manifest = ray_cluster()
    manifest["spec"]["headGroupSpec"]["metadata"] = "a"
    assert "spec.headGroupSpec.metadata was not checked" in submit(cluster_of(), manifest)[0].not_judged


def test_suspended_job_with_queue_label_only_on_pods_stays_suspended(submit):
    manifest = job_with_labels("Job", {QUEUE: "main"})
    manifest["spec"]["suspend"] = True
    assert verdict(submit(cluster_of(*kueue(8)), manifest)) == (False, "controller.suspended")


@pytest.mark.parametrize(("capability", "expected"), [(1, (False, "queue.overLimit")), (2, (None, None))])
def test_volcano_queue_in_ray_cluster_label_is_checked_for_capability(submit, capability, expected):
    manifest = ray_cluster(scheduler="volcano", labels={"volcano.sh/queue-name": "small"})
    assert verdict(submit(cluster_of(*volcano_queues(capability)), manifest)) == expected


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("manifest", [job(1, 8), lone_pod("train", 8)], ids=["Job", "Pod"])
@pytest.mark.parametrize(("name", "starts"), [("default", [False, True]), ("high", [True, False])])
def test_unlabeled_job_gets_workload_priority_class_named_default(submit, manifest, name, starts):
    classes = (
        thing(KUEUE, "WorkloadPriorityClass", each, namespace="") | {"value": value}
        for each, value in ((name, 9), ("low", 1))
    )
    labels = {QUEUE: "main", "kueue.x-k8s.io/priority-class": "low"}
    low, plain = (
        manifest | {"metadata": {"name": each, "labels": own}}
        for each, own in (("a", labels), ("b", {QUEUE: "main"}))
    )
    found = submit(cluster_of(*kueue(8), *classes), low, plain)
    assert [each.starts for each in found] == starts
    assert ["Kueue 0.20" in "".join(each.assumed) for each in found] == [False, name == "default"]


def test_the_pods_of_a_cron_job_count_once(submit):
    manifest = thing(
        "batch/v1", "CronJob", "c", {"schedule": "* * * * *", "jobTemplate": {"spec": job(1, 9)["spec"]}}
    )
    assert (
        submit(cluster_of(), manifest)[0].cause
        == "it requests 9 nvidia.com/gpu, and the largest node has only 8"
    )


def test_the_pods_of_a_changed_deployment_count_once(submit):
    old = deployment(2, 1, uid="d")
    replica_set = owned(thing("apps/v1", "ReplicaSet", "a-1", old["spec"], uid="r"), old)
    pods = [owned(thing("v1", "Pod", f"a-1-{n}", spec_of(1, nodeName="n0")), replica_set) for n in range(2)]
    assert (
        submit(cluster_of(old, replica_set, *pods), deployment(2, 9))[0].cause
        == "it requests 9 nvidia.com/gpu per Pod, and the largest node has only 8"
    )


@pytest.mark.parametrize(("flavors", "starts"), [(["any"], False), (["any", "other"], None)])
def test_start_is_unknown_if_deployment_pods_could_split_over_flavors(submit, flavors, starts):
    flavor, queue, local = kueue(4)
    (covering,) = queue["spec"]["resourceGroups"]
    covering["flavors"] = [covering["flavors"][0] | {"name": name} for name in flavors]
    objects = *(flavor | {"metadata": {"name": name}} for name in flavors), queue, local
    assert submit(cluster_of(*objects), deployment(2, 4, labels={QUEUE: "main"}))[0].starts is starts


@pytest.mark.parametrize("kind", ["Job", "Pod"])
def test_the_jobs_of_one_change_use_up_a_resource_quota_in_turn(submit, kind):
    quota = thing("v1", "ResourceQuota", "gpus", {"hard": {f"requests.{GPU}": "4"}})
    quota["status"] = {"hard": quota["spec"]["hard"], "used": {f"requests.{GPU}": "0"}}
    manifests = [
        job(1, 4) | {"metadata": {"name": name}} if kind == "Job" else lone_pod(name, 4) for name in "ab"
    ]
    found = submit(cluster_of(quota), *manifests)
    assert [verdict([each]) for each in found] == [(True, None), (False, "creation.quotaExceeded")]
