"""A job "would start" only if its cluster serves every submitted object, and each field of its gang."""

import json
from pathlib import Path

import pytest

from ganger.domain.kube.kinds import NAMESPACE, NODE, POD, POD_GROUP, PRIORITY_CLASS
from ganger.interpreting.workloads.validation.served_apis import describe_dropped_field
from support.api_servers.changing_api_server import ChangingApiServer
from support.api_servers.scripted_api_server import write_kubeconfig
from support.objects import build
from support.objects.submitted_manifests import POD as POD_SPEC
from support.objects.submitted_manifests import manifest

GANG = {"schedulingPolicy": {"gang": {}}}
PLAIN = manifest("Job")
MEMBER = manifest("Job", {f"{POD_SPEC}.schedulingGroup.podGroupName": "train"})
GANG_JOB = manifest("Job", {"spec.scheduling": GANG})
OF_OLDER_DUMPS = ("Job.batch", "Event")
WITHOUT_GROUPS = (*OF_OLDER_DUMPS, "PriorityClass")
WITH_GROUPS = (*WITHOUT_GROUPS, "PodGroup", "Workload")


def custom(api, kind, spec, name="train"):
    metadata = {"name": name, "namespace": "default"}
    return {"apiVersion": api, "kind": kind, "metadata": metadata, "spec": spec}


def group(version="v1beta1", **spec):
    policy = {"schedulingPolicy": {"gang": {"minCount": 1}}}
    return custom(f"scheduling.k8s.io/{version}", "PodGroup", policy | spec)


def composite(version):
    spec = {"schedulingPolicy": {"basic": {}}, "workloadRef": {"workloadName": "a", "templateName": "a"}}
    return custom(f"scheduling.k8s.io/{version}", "CompositePodGroup", spec)


def job_set(job=PLAIN, **spec):
    replicated = [{"name": "a", "template": {"spec": job["spec"]}}]
    return custom("jobset.x-k8s.io/v1alpha2", "JobSet", {"replicatedJobs": replicated, **spec})


def leader_worker_set(**spec):
    template = {"size": 1, "workerTemplate": manifest("Deployment")["spec"]["template"]}
    return custom("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", {"leaderWorkerTemplate": template} | spec)


def runtime(**spec):
    template = {"spec": job_set()["spec"]}
    return custom("trainer.kubeflow.org/v1alpha1", "TrainingRuntime", {"template": template} | spec)


def wrapped(job):
    return custom("workload.codeflare.dev/v1beta2", "AppWrapper", {"components": [{"template": job}]})


def dump(*, server=0, kubelets=0, listed=(), there=()):
    node = build.node("n1", gpu=8)
    node["status"]["nodeInfo"] = {"kubeletVersion": f"v1.{kubelets}.0" if kubelets else ""}
    facts = {
        "time": "2027-01-01T00:00:00Z",
        "minorVersion": server,
        "listed": [{"kind": kind} for kind in listed],
    }
    return {"apiVersion": "v1", "kind": "List", "items": [node, *there], "ganger": facts}


def verdict(result):
    """Return `starts`, or the reason why ganger refuses or cannot tell."""
    if not result.out:
        return f"refused: {' '.join(result.err.split())}"
    job = json.loads(result.out)["submitted"][0]
    return {True: "starts", False: "waits", None: f"cannot tell: {job.get('notJudged')}"}[job["starts"]]


@pytest.fixture
def ask(ganger, folder):
    def run(manifests, *source, **cluster):
        Path("change.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": manifests}))
        Path("dump.json").write_text(json.dumps(dump(**cluster)))
        source = source or ("--from", "dump.json")
        return verdict(ganger("whatif", "-f", "change.json", "-o", "json", *source))

    return run


SINCE = [
    pytest.param([group(), PLAIN], 37, "scheduling.k8s.io/v1beta1", id="a PodGroup beside the job"),
    pytest.param([group("v1alpha3"), MEMBER], 37, "scheduling.k8s.io/v1alpha3", id="an alpha PodGroup"),
    pytest.param([group("v1alpha2"), PLAIN], 36, "scheduling.k8s.io/v1alpha2", id="a PodGroup of 1.36"),
    pytest.param([composite("v1beta1"), PLAIN], 38, "scheduling.k8s.io/v1beta1", id="a beta tree"),
    pytest.param([job_set(scheduling=GANG)], 37, "spec.scheduling", id="a JobSet"),
    pytest.param([GANG_JOB], 37, "spec.scheduling", id="a Job"),
    pytest.param(
        [manifest("CronJob", {"spec.jobTemplate.spec.scheduling": {}})],
        37,
        "spec.jobTemplate.spec.scheduling",
        id="a CronJob",
    ),
]


@pytest.mark.parametrize(("manifests", "since", "named"), SINCE)
def test_the_version_of_the_api_server_decides(ask, manifests, since, named):
    assert ask(manifests, server=since) == "starts"
    answer = ask(manifests, server=since - 1)
    assert answer.startswith("refused")
    assert named in answer
    assert f"needs Kubernetes 1.{since} (the API server is 1.{since - 1})" in answer


@pytest.mark.parametrize(("manifests", "since", "named"), SINCE)
def test_old_kubelets_leave_a_doubt_since_their_api_server_may_be_newer(ask, manifests, since, named):
    assert ask(manifests, kubelets=since) == "starts"
    answer = ask(manifests, kubelets=since - 1)
    assert answer.startswith("cannot tell")
    assert named in answer
    assert f"needs Kubernetes 1.{since} (the newest kubelet is 1.{since - 1}" in answer


@pytest.mark.parametrize(("manifests", "since", "named"), SINCE)
def test_a_dump_without_a_version_serves_all(ask, manifests, since, named):
    assert ask(manifests) == "starts"


@pytest.mark.parametrize(
    ("job", "path"),
    [
        (MEMBER, "spec.template.spec.schedulingGroup"),
        (manifest("Pod", {"spec.schedulingGroup.podGroupName": "a"}), "spec.schedulingGroup"),
        (manifest("Deployment", {"spec.scheduling": GANG}), "spec.scheduling"),
        (job_set(scheduling=GANG), "spec.scheduling"),
        (job_set(GANG_JOB), "spec.replicatedJobs[0].template.spec.scheduling"),
        (job_set(MEMBER), "spec.replicatedJobs[0].template.spec.template.spec.schedulingGroup"),
        (leader_worker_set(scheduling={"replica": GANG}), "spec.scheduling"),
        (runtime(scheduling=GANG), "spec.scheduling"),
        (wrapped(GANG_JOB), "spec.components[0].template.spec.scheduling"),
    ],
)
def test_each_field_that_asks_for_a_gang_is_refused_on_1_34(ask, job, path):
    assert f"is invalid: {path}: Forbidden: needs Kubernetes 1." in ask([job], server=34)


def test_a_train_job_needs_what_its_runtime_asks_for(ask):
    runtime_ref = {"name": "train", "kind": "TrainingRuntime"}
    job = custom("trainer.kubeflow.org/v1alpha1", "TrainJob", {"runtimeRef": runtime_ref})
    there = [runtime(scheduling=GANG)]
    assert ask([job], server=37, there=there) == "starts"
    assert "runtime.spec.scheduling: Forbidden: needs Kubernetes 1.37" in ask([job], server=36, there=there)


@pytest.mark.parametrize("cluster", [{"server": 37}, {"kubelets": 37}])
def test_what_was_removed_is_refused_by_newer_kubelets_too(ask, cluster):
    old_member = manifest("Pod", {"spec.workloadRef": {"name": "a", "podGroup": "a"}})
    assert "Forbidden: was removed in Kubernetes 1.36" in ask([old_member], **cluster)
    assert 'v1alpha2": was removed in Kubernetes 1.37' in ask([group("v1alpha2"), MEMBER], **cluster)


def test_a_field_can_be_newer_than_its_kind(ask):
    answer = ask([group("v1alpha2", preemptionPolicy="PreemptLowerPriority"), MEMBER], server=36)
    assert "spec.preemptionPolicy: Forbidden: needs Kubernetes 1.37" in answer


def test_a_version_of_no_known_release_is_refused(ask):
    assert "is in no release of Kubernetes up to 1.38" in ask([group("v1"), MEMBER], server=38)
    assert ask([group("v1"), MEMBER], server=39) == "starts"


def test_a_job_that_does_not_fit_waits_with_any_version(ask):
    large = manifest("Job", {"spec.scheduling": GANG, f"{POD_SPEC}.nodeSelector.rack": "none"})
    assert ask([large], kubelets=34) == "waits"


@pytest.mark.parametrize("manifests", [[group(), MEMBER], [GANG_JOB]])
def test_a_dump_shows_whether_the_podgroup_api_was_on(ask, manifests):
    assert ask(manifests, server=37, listed=WITH_GROUPS) == "starts"
    assert ask(manifests, server=37, listed=OF_OLDER_DUMPS) == "starts"
    answer = ask(manifests, server=37, listed=WITHOUT_GROUPS)
    assert answer.startswith("cannot tell")
    assert "the cluster did not list podgroups.scheduling.k8s.io" in answer


@pytest.mark.parametrize("has_groups", [True, False])
def test_discovery_shows_whether_the_podgroup_api_is_on(ask, ganger, folder, has_groups):
    with ChangingApiServer().running() as server:
        server.version = {"gitVersion": "v1.37.1"}
        server.kinds = [NAMESPACE, NODE, POD, PRIORITY_CLASS, *([POD_GROUP] if has_groups else [])]
        server.put(NODE, build.node("n1", gpu=8))
        server.put(NAMESPACE, {"metadata": {"name": "default"}})
        live = ("--kubeconfig", str(write_kubeconfig(folder, server.url)))
        answer = ask([group(), build.pod("a", group="train")], *live)
        assert ganger("dump", "-o", "saved.json", *live).code == 0
    from_dump = ask([group(), build.pod("a", group="train")], "--from", "saved.json")
    if has_groups:
        assert (answer, from_dump) == ("starts", "starts")
    else:
        assert answer.startswith("refused")
        assert "the cluster does not serve podgroups.scheduling.k8s.io" in answer
        assert from_dump.startswith("cannot tell")


@pytest.mark.parametrize(
    ("beside", "kind"),
    [
        (custom("scheduling.volcano.sh/v1beta1", "PodGroup", {"minMember": 1}), "scheduling.volcano.sh"),
        (custom("scheduling.x-k8s.io/v1alpha1", "PodGroup", {"minMember": 1}), "scheduling.x-k8s.io"),
        (custom("kueue.x-k8s.io/v1beta2", "LocalQueue", {"clusterQueue": "a"}), "kueue.x-k8s.io"),
    ],
)
def test_a_missing_crd_beside_the_job_is_a_doubt(ask, beside, kind):
    answer = ask([beside, PLAIN], server=34, listed=WITHOUT_GROUPS)
    assert answer.startswith(f"cannot tell: it fits, but {beside['kind']} default/train is of a kind that")
    assert ask([beside, PLAIN], server=34, listed=[*WITHOUT_GROUPS, f"{beside['kind']}.{kind}"]) == "starts"


def test_kubernetes_own_kinds_need_no_crd(ask):
    priority = {"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "value": 1}
    runtime_class = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "handler": "a"}
    beside = [each | {"metadata": {"name": "a"}} for each in (priority, runtime_class)]
    assert ask([*beside, PLAIN], server=34, listed=OF_OLDER_DUMPS) == "starts"


def test_a_dry_run_shows_a_field_that_the_api_server_drops():
    claims = [{"name": "a", "resourceClaimName": "a"}]
    assert "drops spec.scheduling of this Job" in describe_dropped_field(GANG_JOB, PLAIN)
    assert "drops spec.resourceClaims" in describe_dropped_field(group(resourceClaims=claims), group())
    assert describe_dropped_field(group(resourceClaims=[]), group()) == ""
    assert describe_dropped_field(GANG_JOB, GANG_JOB) == ""


def test_the_gang_of_a_deployment_is_refused_by_an_api_server_of_1_37(ask):
    job = manifest("Deployment", {"spec.scheduling": GANG})
    assert "spec.scheduling: Forbidden: needs Kubernetes 1.38" in ask([job], server=37)
