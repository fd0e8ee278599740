"""What the cluster shows outranks what ganger guesses, and what it does not show is no proof."""

import gzip
import json

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.kinds import POD
from ganger.why.answer.headline import secondary_findings
from ganger.why.question import why
from support.commands.cli_world import Ganger
from support.objects.job_objects import TEMPLATE, batch_job, pod, subject
from support.paths import DATA
from support.questions.asking import answer, case_of, codes
from support.questions.creating import spec_of, thing

GPU = "nvidia.com/gpu"
ROOM = {"allocatable": {"cpu": "64", "memory": "64Gi", "pods": "110", GPU: "8"}}
TAINT = {"key": GPU, "value": "present", "effect": "NoSchedule"}
TAINTED = thing("Node", "n", namespace="", status=ROOM) | {"spec": {"taints": [TAINT]}}
SYSTEM = [
    thing("Pod", name, namespace=place, spec=spec_of(nodeName="n"), status={"phase": "Running"})
    for name, place in (("dns", "kube-system"), ("web", "team"))
]


def gpu_job(gpus="1", name="train", **spec):
    return batch_job(name, template={"spec": spec_of(limits={GPU: gpus}, restartPolicy="Never")}, **spec)


def scheduling(told):
    return [each for each in told.findings if each.stage == "scheduling" and not each.is_about_unread]


def test_taint_of_the_requested_resource_is_only_the_likely_obstacle():
    (found,) = scheduling(answer([TAINTED, *SYSTEM, job := gpu_job(suspend=True)], subject(job)))
    assert (found.status, f"{GPU}=present:NoSchedule" in found.summary) == ("unknown", True)


def test_taint_is_certain_if_a_pod_has_not_got_the_toleration():
    other = thing("Pod", "other", spec=spec_of(limits={GPU: "1"}))
    (found,) = scheduling(answer([TAINTED, *SYSTEM, other, job := gpu_job(suspend=True)], subject(job)))
    assert (found.status, "taint" in found.summary) == ("wouldBlock", True)


def test_taint_with_another_key_is_certain():
    node = TAINTED | {"spec": {"taints": [TAINT, TAINT | {"key": "team"}]}}
    (found,) = scheduling(answer([node, *SYSTEM, job := gpu_job(suspend=True)], subject(job)))
    assert (found.status, "team=present" in found.summary) == ("wouldBlock", True)


def test_certain_cause_does_not_name_the_doubtful_taint():
    team = TAINT | {"key": "team"}
    nodes = [
        thing("Node", name, namespace="", status=ROOM) | {"spec": {"taints": taints}}
        for name, taints in (("m", [TAINT, team]), ("n", [team]))
    ]
    for gpus, pods in (("4", 1), ("4", 5), ("9", 1), ("9", 5)):
        job = gpu_job(gpus, suspend=True, parallelism=pods, completions=pods, completionMode="Indexed")
        (found,) = scheduling(answer([*nodes, *SYSTEM, job], subject(job)))
        assert (found.status, f"{GPU}=present" in found.summary) == ("wouldBlock", False)


def test_job_that_is_too_large_is_blocked_whatever_it_tolerates():
    (found,) = scheduling(answer([TAINTED, *SYSTEM, job := gpu_job("9", suspend=True)], subject(job)))
    assert (found.status, "taint" in found.summary) == ("wouldBlock", False)


PLAIN = thing("Node", "n", namespace="", status={"allocatable": {"cpu": "8", "memory": "8Gi", "pods": "110"}})


def empty_pool(*taints, gpus="8"):
    spec = {"template": {"spec": {"taints": [TAINT, *taints]}}, "limits": {GPU: gpus}}
    return [PLAIN, *SYSTEM, thing("NodePool", "gpu", api="karpenter.sh/v1", namespace="", spec=spec)]


def test_taint_of_an_empty_pool_is_only_the_likely_obstacle():
    doubt, coming = scheduling(answer([*empty_pool(), job := gpu_job(suspend=True)], subject(job)))
    assert (doubt.status, f"{GPU}=present:NoSchedule" in doubt.summary) == ("unknown", True)
    assert (coming.status, "NodePool gpu" in coming.summary) == ("unknown", True)


def test_taint_of_an_empty_pool_is_certain_if_a_pod_has_not_got_the_toleration():
    other = thing("Pod", "other", spec=spec_of(limits={GPU: "1"}))
    (found,) = scheduling(answer([*empty_pool(), other, job := gpu_job(suspend=True)], subject(job)))
    assert (found.status, f"{GPU}=present:NoSchedule of NodePool" in found.summary) == ("wouldBlock", True)


def test_taint_of_an_empty_pool_is_no_obstacle_if_a_pod_has_got_the_toleration():
    earlier = gpu_job(name="earlier")
    added = [{"key": GPU, "operator": "Exists", "effect": "NoSchedule"}]
    made = pod("earlier-a", earlier) | {"spec": spec_of(limits={GPU: "1"}, tolerations=added)}
    told = answer([*empty_pool(), earlier, made, job := gpu_job(suspend=True)], subject(job))
    assert [each.code for each in scheduling(told)] == ["scheduling.nodeComing"]


@pytest.mark.parametrize(
    ("pool", "cause"),
    [(empty_pool(TAINT | {"key": "team"}), "the taint team=present"), (empty_pool(gpus="0"), "the limits")],
    ids=["taint", "limit"],
)
def test_other_obstacle_of_an_empty_pool_is_certain(pool, cause):
    (found,) = scheduling(answer([*pool, job := gpu_job(suspend=True)], subject(job)))
    assert (found.status, cause in found.summary) == ("wouldBlock", True)
    assert f"{GPU}=present" not in found.summary


def test_pool_with_an_invalid_taint_proves_nothing():
    (found,) = scheduling(answer([*empty_pool({"key": "team"}), job := gpu_job(suspend=True)], subject(job)))
    assert (found.status, "not understood" in found.summary) == ("unknown", True)


BARE = thing("Pod", "bare", spec=spec_of(limits={GPU: "1"}))


@pytest.mark.parametrize(
    ("new", "starts"), [(gpu_job(), None), (BARE, None), (gpu_job("9"), False)], ids=["Job", "Pod", "large"]
)
@pytest.mark.parametrize("cluster", [[TAINTED, *SYSTEM], empty_pool()], ids=["node", "pool"])
def test_whatif_cannot_tell_whether_the_toleration_is_added(
    tmp_path, capsys, monkeypatch, cluster, new, starts
):
    new = {key: value for key, value in new.items() if key != "status"}
    new["metadata"] = {key: new["metadata"][key] for key in ("name", "namespace")}
    (tmp_path / "new.json").write_text(json.dumps(new))
    (tmp_path / "all.json").write_text(json.dumps({"kind": "List", "items": cluster}))
    files = ("-f", str(tmp_path / "new.json"), "--from", str(tmp_path / "all.json"))
    (job,) = json.loads(Ganger(capsys, monkeypatch)("whatif", *files, "-o", "json").out)["submitted"]
    assert job["starts"] is starts
    assert ("taint" in job["notJudged"]) is (starts is None)


@pytest.mark.parametrize(
    "owned",
    [
        thing("PodGroup", "g", api="scheduling.volcano.sh/v1beta1", spec={"minMember": 1}),
        thing(
            "PersistentVolumeClaim",
            "data",
            spec={"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
        ),
    ],
    ids=lambda each: each["kind"],
)
def test_owned_object_shows_that_the_operator_is_installed(owned):
    job = thing("FlinkCluster", "train", api="example.com/v1", spec={"template": TEMPLATE})
    owner = {"apiVersion": "example.com/v1", "kind": "FlinkCluster", "name": "train", "controller": True}
    references = {"ownerReferences": [owner | {"uid": job["metadata"]["uid"]}]}
    owned = owned | {"metadata": owned["metadata"] | references}
    alone, handled = (answer([TAINTED, *SYSTEM, job, *more], subject(job)) for more in ([], [owned]))
    assert "install" in alone.headline
    assert "install" not in repr((handled.findings, handled.would_help))


def answer_about_pod(objects, key):
    with case_of(objects, f"Pod/{key}") as case:
        return why(case.cluster, POD, key, now=case.now, budget=SearchBudget(20))


def test_chosen_node_rules_out_a_lack_of_room_for_the_job_and_its_pods():
    objects = json.loads(gzip.decompress((DATA / "saved_clusters/binder/cases.json.gz").read_bytes()))
    objects = objects["binder-down"]
    for node in (each for each in objects if each["kind"] == "Node"):
        node["status"]["allocatable"]["pods"] = "0"
    name = next(each["metadata"]["name"] for each in objects if each["kind"] == "BindRequest")
    for told in (answer(objects, "Job/default/train"), answer_about_pod(objects, f"default/{name}")):
        assert [code for code, _ in codes(told) if "notRead" not in code] == ["binding.waitsForBinder"]
        assert (told.quorum.placeable, told.proof, list(told.shapes)) == (None, None, [])
        assert "not fit" not in told.note


def test_member_of_a_short_gang_gets_the_cause_of_its_job():
    spec = spec_of(schedulingGroup={"podGroupName": "g"}, restartPolicy="Never")
    job = batch_job(template={"spec": spec}, parallelism=2, completions=2)
    policy = {"schedulingPolicy": {"gang": {"minCount": 2}}}
    group = thing("PodGroup", "g", api="scheduling.k8s.io/v1alpha2", spec=policy)
    quota = thing("ResourceQuota", "q", spec={"hard": {"pods": "1"}}, status={"hard": {"pods": "1"}})
    objects = [TAINTED | {"spec": {}}, SYSTEM[0], job, group, quota, pod("train-a", job) | {"spec": spec}]
    of_job, of_pod = answer(objects, subject(job), forks=20), answer_about_pod(objects, "team/train-a")
    assert codes(of_pod)[0] == codes(of_job)[0] == ("creation.quotaExceeded", "blocks")
    assert of_pod.would_help == of_job.would_help


def test_cause_that_only_the_test_of_the_first_remedy_meets_comes_after_that():
    kueue = "kueue.x-k8s.io/v1beta2"
    job = batch_job(template={"spec": spec_of({"cpu": "1"})}, suspend=True)
    job["metadata"]["labels"] = {"kueue.x-k8s.io/queue-name": "main"}
    flavors = [{"name": "default", "resources": [{"name": GPU, "nominalQuota": "8"}]}]
    groups = {"resourceGroups": [{"coveredResources": [GPU], "flavors": flavors}]}
    queues = [
        thing("ClusterQueue", "shared", api=kueue, namespace="", spec=groups),
        thing("LocalQueue", "main", api=kueue, spec={"clusterQueue": "shared"}),
        thing("ResourceFlavor", "default", api=kueue, namespace=""),
    ]
    told = answer([TAINTED | {"spec": {}}, *SYSTEM, job, *queues], subject(job), forks=20)
    assert told.findings[0].code == "queue.namespaceNotSelected"
    after = [each.summary for label, each in secondary_findings(told) if label == "After that"]
    assert "coveredResources" in after[0]
