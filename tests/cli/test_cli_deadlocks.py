"""Jobs that wait for themselves: Pods that share a disk, and Pods that Volcano hides from an autoscaler."""

import json
import re

import pytest

from support.objects.node_groups import status
from support.paths import DATA
from support.questions.asking import report

SAVED = DATA / "deadlocks"
DISK = "pytorch-one-node-volume"
VOLCANO = "volcano-hides-from-autoscaler"
OWN_PODS = {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {"app": "new"}}}
REQUIRED = {"requiredDuringSchedulingIgnoredDuringExecution": [OWN_PODS]}
WITH_HOST_PORT = {"name": "main", "image": "app:1", "ports": [{"containerPort": 80, "hostPort": 80}]}
SPREAD = {**OWN_PODS, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}


def saved(name, without=(), edit=("", "")):
    """Return a saved cluster as text, without some kinds or names, and with one text replaced."""
    items = [one for one in report(name, SAVED) if not {one["kind"], one["metadata"]["name"]} & set(without)]
    text = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    assert edit[0] in text
    return text.replace(*edit)


def template(limits, **spec):
    container = {"name": "main", "image": "app:1", "resources": {"limits": limits}}
    spec = {"restartPolicy": "Never", "containers": [container], **spec}
    return {"metadata": {"labels": {"app": "new"}}, "spec": spec}


@pytest.fixture
def why(ganger):
    return lambda cluster, job: " ".join(ganger("why", job, "-n", "ml", "-f", "-", stdin=cluster).out.split())


@pytest.fixture
def whatif(ganger, tmp_path):
    def submit(cluster, version, **spec):
        path = tmp_path / "cluster.json"
        path.write_text(cluster)
        job = {
            "apiVersion": version,
            "kind": "Job",
            "metadata": {"name": "new", "namespace": "ml"},
            "spec": spec,
        }
        return " ".join(ganger("whatif", "-f", "-", "--from", str(path), stdin=json.dumps(job)).out.split())

    return submit


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("name", "job", "without"),
    [
        (DISK, "pytorchjob/speech", ()),
        (DISK, "pod/speech-worker-0", ()),
        (DISK, "pytorchjob/speech", ["Event"]),
        (VOLCANO, "sparkapplication/rollup", ()),
        (VOLCANO, "pod/rollup-driver", ()),
        (VOLCANO, "sparkapplication/rollup", ["Event"]),
        (DISK, "pytorchjob/speech", ["Event", "speech-master-0", "speech-worker-0"]),
        (DISK, "pytorchjob/speech", ["PersistentVolumeClaim", "PersistentVolume"]),
    ],
)
def test_why_names_the_deadlock_and_its_cure(why, name, job, without):
    case = json.loads((SAVED / name / "case.json").read_text())
    text = why(saved(name, without), job)
    assert all(re.search(each, text) for each in case["must"]), text
    assert not any(re.search(each, text) for each in case["must_not"]), text


def test_the_pod_of_another_job_may_be_ended(why):
    assert "stop the Pod that uses" in why(saved(DISK, ["speech-master-0"]), "pod/speech-worker-0")


def test_a_terminating_member_is_awaited(why):
    cluster = json.loads(saved(DISK))
    master = next(each for each in cluster["items"] if each["metadata"]["name"] == "speech-master-0")
    master["metadata"]["deletionTimestamp"] = master["metadata"]["creationTimestamp"]
    assert "wait until the job's earlier Pod is gone" in why(json.dumps(cluster), "pod/speech-worker-0")


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize(
    ("gpus", "spec", "edit", "expected"),
    [
        (4, {}, ("", ""), "would not start.*no node is large enough.*ReadWriteMany"),
        (4, {}, ('Once"', 'OncePod"'), "would not start.*own claim"),
        (4, {}, ('Once"', 'Many"'), "^Job ml/new would start"),
        (4, {}, ('Required": true', 'Required": false'), "^Job ml/new would start"),
        (1, {"affinity": {"podAffinity": REQUIRED}}, ("", ""), "^Job ml/new would start"),
        (1, {"affinity": {"podAntiAffinity": REQUIRED}}, ("", ""), "would not start.*anti-affinity"),
        (1, {"topologySpreadConstraints": [SPREAD]}, ("", ""), "would not start.*spread constraint"),
        (1, {"containers": [WITH_HOST_PORT]}, ("", ""), "would not start.*same host port"),
        (1, {}, ("", ""), "^Cannot tell.*pod affinity"),
    ],
)
def test_whatif_knows_whether_pods_can_share_a_volume(whatif, gpus, spec, edit, expected):
    cluster = saved(DISK, ["Pod", "PyTorchJob", "Event", "VolumeAttachment"], edit)
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "corpus"}}]
    pod = template({"cpu": "4", "nvidia.com/gpu": gpus}, volumes=volumes, **spec)
    assert re.search(expected, whatif(cluster, "batch/v1", parallelism=2, completions=2, template=pod))


@pytest.mark.parametrize(
    ("node", "expected"),
    [("gpu-2", "^Job ml/new would start"), ("gpu-1", "^Cannot tell.*speech-master-0 uses it on gpu-2")],
)
def test_whatif_sees_that_another_job_has_the_disk(whatif, node, expected):
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "corpus"}}]
    pod = template({"cpu": "1"}, volumes=volumes, nodeSelector={"kubernetes.io/hostname": node})
    assert re.search(expected, whatif(saved(DISK), "batch/v1", template=pod))


@pytest.mark.parametrize(
    ("program", "limits", "expected"),
    [
        ("cluster-autoscaler", {"cpu": "15"}, "would not start.*Autoscaler adds no nodes.*remove enqueue"),
        ("karpenter", {"nvidia.com/gpu": "1"}, "would not start.*Karpenter adds no nodes.*remove enqueue"),
        ("cluster-autoscaler", {"cpu": "10"}, "^Cannot tell.*may add nodes"),
        ("dns", {"cpu": "15"}, "would not start(?!.*enqueue)"),
    ],
)
def test_only_a_gang_that_volcano_enqueues_gets_new_nodes(whatif, program, limits, expected):
    without = ["SparkApplication", "PodGroup", "rollup-driver", "Event"]
    cluster = saved(VOLCANO, without, ("cluster-autoscaler", program))
    tasks = [{"name": "worker", "replicas": 2, "template": template(limits)}]
    text = whatif(cluster, "batch.volcano.sh/v1alpha1", schedulerName="volcano", queue="batch", tasks=tasks)
    assert re.search(expected, text)


def test_volcano_hides_no_pods_from_an_autoscaler_that_has_no_group_for_them(why):
    cluster = json.loads(saved(VOLCANO))
    assert "remove enqueue" in why(json.dumps(cluster), "sparkapplication/rollup")
    cluster["items"].append(status(health="Healthy"))
    assert "remove enqueue" not in why(json.dumps(cluster), "sparkapplication/rollup")
