"""The special causes of scheduling, and the stages binding and startup."""

import re

import pytest

from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.interpreting.findings.shown import render_finding
from ganger.why.case.case import Case
from ganger.why.checks.runner import findings_of
from support.running.observed import added, observed

GPU = "nvidia.com/gpu"
START = "2026-01-01T10:00:00Z"
NO_GPU = {
    "type": "PodScheduled",
    "status": "False",
    "reason": "Unschedulable",
    "message": f"0/1 nodes are available: 1 Insufficient {GPU}.",
}


def made(kind, name, version="v1", **fields):
    metadata = {"name": name, "uid": f"uid-{name}", "creationTimestamp": START, **fields.pop("metadata", {})}
    if kind not in ("Node", "StorageClass"):
        metadata["namespace"] = "team"
    return {"apiVersion": version, "kind": kind, "metadata": metadata, **fields}


def node(name="n1", gpus=8, capacity=None, ready="True"):
    def amounts(count):
        return {"cpu": "64", "pods": "110", **({} if count is None else {GPU: str(count)})}

    status = {"allocatable": amounts(gpus), "capacity": amounts(capacity or gpus)}
    return made("Node", name, status={**status, "conditions": [{"type": "Ready", "status": ready}]})


def labelled(manifest, key):
    return {**manifest, "metadata": {**manifest["metadata"], "labels": {key: "true"}}}


def spec_of(resource=GPU, **more):
    resources = {"requests": {resource: "4"}, "limits": {resource: "4"}}
    return {"containers": [{"name": "main", "image": "app:1", "resources": resources}], **more}


def job(*statuses, name="train", spec=None, size=None, **more):
    """A Job with one Pod for each status. `on` in a status is its node."""
    spec, size = spec or spec_of(), size or len(statuses)
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": f"uid-{name}", "controller": True}
    objects = [
        made(
            "Job",
            name,
            "batch/v1",
            spec={"parallelism": size, "completions": size, "template": {"spec": spec}, **more},
        )
    ]
    for index, given in enumerate(statuses):
        where = {"nodeName": given["on"]} if "on" in given else {}
        status = {key: value for key, value in given.items() if key != "on"}
        objects.append(
            made(
                "Pod",
                f"{name}-{index}",
                metadata={"ownerReferences": [owner]},
                spec={**spec, **where},
                status=status,
            )
        )
    return objects


def event(reason, message, by="kubelet", about="train-0", kind="Pod", second=1, count=1):
    time = f"2026-01-01T10:00:{second:02}Z"
    return made(
        "Event",
        f"{about}.{second}",
        involvedObject={
            "apiVersion": "v1",
            "kind": kind,
            "namespace": "team",
            "name": about,
            "uid": f"uid-{about}",
        },
        type="Warning" if reason.startswith("Failed") or reason.endswith("Failed") else "Normal",
        reason=reason,
        message=message,
        source={"component": by},
        count=count,
        firstTimestamp=time,
        lastTimestamp=time,
    )


def on_node(state, phase="Pending", field="containerStatuses", name="main", **more):
    container = {"name": name, "image": "app:1", "state": state, **more}
    return {"on": "n1", "phase": phase, "startTime": START, field: [container]}


def waiting(reason, message=""):
    return on_node({"waiting": {"reason": reason, "message": message}})


def crashing(began="10:00:00", ended="10:00:05", reason="Error", **more):
    times = {"startedAt": f"2026-01-01T{began}Z", "finishedAt": f"2026-01-01T{ended}Z"}
    last = {"terminated": {"exitCode": 1, "reason": reason, **times}}
    return on_node(
        {"waiting": {"reason": "CrashLoopBackOff"}},
        **{"phase": "Running", **more},
        lastState=last,
        restartCount=2,
    )


RUNNING = on_node({"running": {}}, "Running")
CREATING = waiting("ContainerCreating")
UNTRIED = {"phase": "Pending"}
REFUSED = {"phase": "Pending", "conditions": [NO_GPU]}
REJECTED = {"on": "n1", "phase": "Failed", "reason": "OutOfcpu", "message": "Pod was rejected: no cpu"}
IN_INIT = {"field": "initContainerStatuses", "name": "prepare", "phase": "Pending"}
NO_MOUNT = event("FailedMount", 'MountVolume.SetUp failed for volume "data" : exit status 32')
TIMED_OUT = event("FailedMount", "Unable to attach or mount volumes: timed out", second=2)
NO_ATTACH = event("FailedAttachVolume", 'Multi-Attach error for volume "pv-1" Volume is already used')


@pytest.fixture
def ask(tmp_path):
    def findings(objects, *, after=10, then=None):
        """The texts by code. With `then`, those after the first remedy with edits of that code."""
        with observed(tmp_path, added(*objects), listed=True) as cluster:
            now = parse_rfc3339(START) + after * SECOND
            case = Case(cluster, cluster.state, now, Ref("Job", "team", "train"))
            found = findings_of(case)
            if then:
                remedies = next(each.remedies for each in found if each.code == then)
                found = findings_of(case.after_edits(next(each.edits for each in remedies if each.edits)))
            shown = [
                render_finding(each, Audience("team"))
                for each in found
                if each.is_blocking or each.needs_change
            ]
            return {each.code: f"{each.status}: {each.text}" for each in shown}

    return findings


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("status", "events", "code", "words"),
    [
        (REJECTED, [], "rejected", "too little cpu"),
        (waiting("ImagePullBackOff"), [], "imagePull", "image app:1"),
        (
            waiting("ImagePullBackOff"),
            [event("Failed", 'Failed to pull image "app:1": 401 Unauthorized')],
            "imagePull",
            "denies access",
        ),
        (waiting("InvalidImageName"), [], "invalidImageName", "app:1 is not a valid"),
        (waiting("ErrImageNeverPull"), [], "imageNeverPulled", "is Never"),
        (
            waiting("CreateContainerConfigError", 'secret "token" not found'),
            [],
            "configMissing",
            "Secret token does not",
        ),
        (
            waiting("CreateContainerConfigError", "couldn't find key lr in ConfigMap team/run"),
            [],
            "configMissing",
            "ConfigMap run has no key lr",
        ),
        (
            waiting("CreateContainerConfigError", "image will run as root"),
            [],
            "configInvalid",
            "container main",
        ),
        (
            CREATING,
            [event("FailedMount", 'for volume "c" : configmap "run" not found'), TIMED_OUT],
            "configMissing",
            "ConfigMap run",
        ),
        (CREATING, [NO_MOUNT, TIMED_OUT], "mountFailed", "volume data"),
        (CREATING, [NO_ATTACH, TIMED_OUT], "attachFailed", "another node"),
        (
            CREATING,
            [NO_MOUNT, event("FailedCreatePodSandBox", 'no runtime for "kata" is configured', second=3)],
            "sandboxFailed",
            "no handler kata",
        ),
        (CREATING, [], "creating", "waits: "),
        (CREATING, [NO_MOUNT, event("Pulling", "Pulling image", second=2)], "pulling", "waits: "),
        (CREATING, [NO_ATTACH, event("SuccessfulAttachVolume", "done", second=2)], "creating", "waits: "),
        (crashing("20:00:00", "20:00:05"), [], "crashed", "code 1"),
        (waiting("WordsOfTomorrow"), [], "runtimeFailed", "WordsOfTomorrow"),
        (crashing(reason="StartError"), [], "runtimeFailed", "StartError"),
        (crashing(), [], "crashed", "code 1"),
        (crashing(reason="OOMKilled"), [], "crashed", "OOMKilled"),
        (crashing(ended="12:00:00", **IN_INIT), [], "initFailed", "init container prepare"),
        (on_node({"running": {}}, **IN_INIT), [], "initRunning", "waits: init container prepare"),
        ({**CREATING, "on": "n2"}, [node("n2", ready="Unknown")], "nodeNotReady", "node n2"),
        ({**CREATING, "on": "n2"}, [], "nodeGone", "node n2"),
    ],
)
def test_each_failure_of_a_bound_pod_gives_its_startup_finding(ask, status, events, code, words):
    found = ask([node(), *job(status), *events])
    assert [each for each in found if each.startswith("startup.")] == [f"startup.{code}"]
    assert words in found[f"startup.{code}"]


NO_SANDBOX = "FailedCreatePodSandBox"
NO_DRIVER = "nvidia-container-cli: initialization error: nvml error: driver not loaded"


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("status", "said", "words"),
    [
        (waiting("ErrImagePull", "failed to authorize: dial tcp: i/o timeout"), None, "cannot reach"),
        (waiting("ErrImagePull", "write /var/lib/containerd: no space left on device"), None, "is full"),
        (waiting("ErrImagePull", "no image found in image index for architecture"), None, "platform"),
        (CREATING, (NO_SANDBOX, "failed to get sandbox image: network is unreachable"), "sandbox image"),
        (CREATING, (NO_SANDBOX, "failed to find runtime handler kata from runtime list"), "no handler kata"),
        (CREATING, (NO_SANDBOX, 'RuntimeHandler "kata" not supported'), "no handler kata"),
        (CREATING, ("FailedAttachVolume", 'Waiting for detach for volume "pv-1"'), "another node"),
        (
            on_node(
                {"terminated": {"exitCode": 128, "reason": "StartError", "message": NO_DRIVER}}, "Failed"
            ),
            None,
            "cannot provide the devices",
        ),
    ],
)
def test_pull_sandbox_and_attach_errors_are_explained_in_plain_words(ask, status, said, words):
    assert words in " ".join(ask([node(), *job(status), *([event(*said)] if said else [])]).values())


def test_running_sidecar_gives_sidecar_finding_instead_of_init_running(ask):
    spec = spec_of(initContainers=[{"name": "prepare", "restartPolicy": "Always"}])
    assert list(ask([node(), *job(on_node({"running": {}}, **IN_INIT), spec=spec)])) == [
        "startup.sidecarNotStarted"
    ]


@pytest.mark.parametrize(
    "objects",
    [
        pytest.param([*job(RUNNING), NO_MOUNT], id="runs after a warning"),
        pytest.param(job(crashing(ended="12:00:00")), id="crash after a long run"),
        pytest.param(job(REJECTED, RUNNING, size=1), id="a rejected Pod was replaced"),
    ],
)
def test_old_warning_late_crash_or_replaced_pod_gives_no_blocking_finding(ask, objects):
    assert ask([node(), *objects]) == {}


@pytest.mark.parametrize(("minimum", "codes"), [(2, []), (3, ["startup.imagePull"])])
@pytest.mark.parametrize("is_job_read", [True, False])
def test_failing_member_is_reported_only_if_gang_is_below_its_minimum(ask, minimum, codes, is_job_read):
    policy = {"schedulingPolicy": {"gang": {"minCount": minimum}}}
    gang = made("PodGroup", "gang", "scheduling.k8s.io/v1beta1", spec=policy)
    read, *members = job(
        RUNNING, RUNNING, waiting("ErrImagePull"), spec=spec_of(schedulingGroup={"podGroupName": "gang"})
    )
    found = ask([node(gpus=16), gang, *([read] if is_job_read else []), *members])
    assert [code for code in found if code.startswith("startup.")] == codes


def test_pods_with_the_same_fault_are_counted_in_one_finding(ask):
    found = ask([node(gpus=16), *job(RUNNING, waiting("ErrImagePull"), waiting("ImagePullBackOff"))])
    assert "2 of its 3 Pods" in found["startup.imagePull"]


def test_pods_that_have_succeeded_do_not_hide_a_fault(ask):
    objects = job({"on": "n1", "phase": "Succeeded"}, waiting("ErrImagePull"), parallelism=1)
    assert "startup.imagePull" in ask([node(), *objects])


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("nodes", "resource", "code", "words"),
    [
        ([node(gpus=0, capacity=8)], GPU, "devicesUnhealthy", "8 of 8"),
        ([node(gpus=3, capacity=8)], GPU, "devicesUnhealthy", "5 of 8"),
        ([labelled(node(gpus=0), f"{GPU}.present")], GPU, "devicePluginGone", "capacity is 0 on n1"),
        ([node(gpus=0)], GPU, "resourceAbsent", "no label there indicates such devices"),
        ([node()], "nvidia.com/gpus", "resourceMisspelt", f"did you mean {GPU}?"),
        ([node()], "amd.com/gpu", "resourceAbsent", "amd.com/gpu"),
    ],
)
@pytest.mark.parametrize("is_ahead", [False, True])
def test_unhealthy_absent_or_misspelled_resource_gets_its_own_finding(
    ask, nodes, resource, code, words, is_ahead
):
    spec, code = spec_of(resource), f"scheduling.{code}"
    objects = [*nodes, *(job(spec=spec, size=1, suspend=True) if is_ahead else job(REFUSED, spec=spec))]
    text = ask(objects)[code]
    assert words in text
    assert text.startswith("wouldBlock" if is_ahead else "blocks")
    if nodes[0]["status"]["capacity"][GPU] != "0":  # no edit gives a node its devices
        assert code not in ask(objects, then=code)


@pytest.mark.parametrize(("missing", "is_cut"), [(20, False), (21, True)])
def test_the_last_finding_says_if_more_resources_are_missing_than_are_listed(tmp_path, missing, is_cut):
    limits = {f"a.b/r{number:02}": "1" for number in range(missing)}
    spec = {"containers": [{"name": "main", "image": "app:1", "resources": {"requests": limits}}]}
    with observed(tmp_path, added(node(), *job(REFUSED, spec=spec)), listed=True) as cluster:
        case = Case(cluster, cluster.state, parse_rfc3339(START) + SECOND, Ref("Job", "team", "train"))
        found = [each for each in findings_of(case) if each.code == "scheduling.resourceAbsent"]
    texts = [render_finding(each, Audience("team")).text for each in found]
    assert ["further resources" in text for text in texts] == [False] * 19 + [is_cut]


def test_the_requests_of_a_pod_are_not_searched_for_each_resource_of_the_nodes(ask, monkeypatch):
    """The search for a resource that the Pod lacks goes through all its requests."""
    searched, requested = [], PodShape.requested
    monkeypatch.setattr(PodShape, "requested", lambda *given: searched.append(given[1]) or requested(*given))
    rich = node()
    rich["status"]["allocatable"]["a.b/other"] = "1"
    assert "scheduling.resourceAbsent" in ask([rich, *job(REFUSED, spec=spec_of("amd.com/gpu"))])
    assert "a.b/other" not in searched


@pytest.mark.parametrize(
    "nodes", [[node(gpus=4)], [node(gpus=5, capacity=6)]], ids=["busy", "no repair helps"]
)
def test_busy_devices_are_not_called_unhealthy(ask, nodes):
    assert not any("device" in code for code in ask([*nodes, *job(RUNNING, REFUSED)]))


def daemon(name, status):
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": name, "uid": "uid-set", "controller": True}
    spec = {"containers": [{"name": "main", "image": "app:1"}], "nodeName": "n1"}
    status = {key: value for key, value in status.items() if key != "on"}
    return made("Pod", f"{name}-x", metadata={"ownerReferences": [owner]}, spec=spec, status=status)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("without", [node(gpus=None), node(gpus=0), node(gpus=0, capacity=8)])
def test_crashing_gpu_driver_pod_is_named_when_node_offers_no_gpus(ask, without):
    waits = daemon("nvidia-container-toolkit", on_node({"running": {}}, **IN_INIT))
    others = [daemon(name, crashing()) for name in ("csi-driver", "nvidia-dcgm-exporter")]
    objects = [without, waits, *others, *job(REFUSED)]
    assert "driver or device plugin" not in " ".join(ask(objects).values())
    found = ask([*objects, daemon("nvidia-driver", crashing())])
    assert re.search("Pod nvidia-driver-x.* driver or device plugin of n1", " ".join(found.values()))


def test_a_driver_is_not_blamed_for_a_misspelt_resource(ask):
    objects = [node(), daemon("nvidia-driver", crashing()), *job(REFUSED, spec=spec_of(f"{GPU}s"))]
    assert "scheduling.resourceMisspelt" in ask(objects)


@pytest.mark.parametrize(
    ("size", "after", "is_named"),
    [(1, 91, True), (1, 89, False), (2, 91, False)],
    ids=["stuck", "early", "too large"],
)
def test_terminating_pod_is_blamed_only_if_overdue_and_its_removal_helps(ask, size, after, is_named):
    holder = job(RUNNING, name="old")[1]
    holder["metadata"] |= {"deletionTimestamp": "2026-01-01T10:00:30Z", "deletionGracePeriodSeconds": 30}
    found = ask([node(gpus=4), holder, *job(*[REFUSED] * size)], after=after)
    assert ("Pod team/old-0 on n1" in found.get("scheduling.heldByTerminating", "")) == is_named


def test_pod_untried_by_its_custom_scheduler_reports_scheduler_missing(ask):
    spec, code = spec_of(schedulerName="batch"), "scheduling.noScheduler"
    objects = [node(), *job(UNTRIED, spec=spec)]
    assert ask(objects)[code].startswith("waits")
    assert ask(objects, after=3600)[code].startswith("blocks")
    assert code not in ask(objects, then=code)
    assert code not in ask([*objects, *job(RUNNING, name="other", spec=spec)], after=3600)
    assert code not in ask([node(), *job(UNTRIED)], after=3600)


def test_scheduler_that_bound_no_pod_since_the_job_came_is_reported_missing(ask):
    spec = spec_of(schedulerName="batch")
    earlier = job({"on": "n1", "phase": "Running"}, name="other", spec=spec)
    earlier[1]["metadata"]["creationTimestamp"] = "2025-12-01T10:00:00Z"
    objects = [node(), *earlier, *job(UNTRIED, spec=spec)]
    assert "scheduling.noScheduler" not in ask(objects)
    assert "since this job was created" in ask(objects, after=3600)["scheduling.noScheduler"]


def test_two_half_started_jobs_give_deadlock_finding_that_remedy_clears(ask):
    halves = (job(RUNNING, REFUSED, name=name, completionMode="Indexed") for name in ("train", "rival"))
    objects = [node(), *(each for half in halves for each in half)]
    assert "deadlock with Job rival" in ask(objects)["scheduling.deadlock"]
    assert "scheduling.deadlock" not in ask(objects, then="scheduling.deadlock")


@pytest.mark.parametrize(
    "others",
    [
        pytest.param([node(), *job(RUNNING, name="rival")], id="the other has all its Pods"),
        pytest.param(
            [node(gpus=12), *job(RUNNING, REFUSED, name="rival"), *job(RUNNING, name="third")],
            id="a third job will end",
        ),
        pytest.param(
            [node(gpus=4), node("n2", 2), *job({**RUNNING, "on": "n2"}, REFUSED, name="rival")],
            id="too large even alone",
        ),
    ],
)
def test_no_deadlock_is_reported_if_a_job_can_end_or_never_fits_alone(ask, others):
    assert "scheduling.deadlock" not in ask([*others, *job(RUNNING, REFUSED)])


GROWS = event(
    "TriggeredScaleUp", "pod triggered scale-up: [{gpus 1->2 (max: 4)}]", "cluster-autoscaler", second=2
)
AT_MOST = event(
    "NotTriggerScaleUp", "pod didn't trigger scale-up: 1 max node group size reached", "cluster-autoscaler"
)
AT_LIMITS = "Failed to schedule pod, all available instance types exceed limits for nodepool"


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("events", "code", "words"),
    [
        ([AT_MOST], "noScaleUp", "maximum size"),
        ([AT_MOST, GROWS], "nodeComing", "gpus from 1 to 2 nodes"),
        (
            [event("NotTriggerScaleUp", "new words", "cluster-autoscaler")],
            "noScaleUp",
            "a reason that ganger does not recognize",
        ),
        (
            [event("FailedScheduling", "Failed to schedule pod, ", "karpenter")],
            "noScaleUp",
            "gives no reason",
        ),
        (
            [event("FailedScheduling", AT_LIMITS, "karpenter", count=5)],
            "noScaleUp",
            "NodePool is at its limits",
        ),
        (
            [event("FailedScheduling", f"{AT_LIMITS} (NodePool=gpus)", "karpenter")],
            "noScaleUp",
            "limits of NodePool gpus",
        ),
        (
            [
                event(
                    "NotTriggerScaleUp",
                    'exceeded quota: "cluster-wide", resources: cpu',
                    "cluster-autoscaler",
                )
            ],
            "noScaleUp",
            "the cluster is at its maximum size",
        ),
        (
            [event("", "because it's consuming ProvisioningRequest team/fit", "cluster-autoscaler")],
            "noScaleUp",
            "ProvisioningRequest fit ",
        ),
        (
            [event("Nominated", "Pod should schedule on: nodeclaim/gpu-x", "karpenter")],
            "nodeComing",
            "NodeClaim gpu-x",
        ),
    ],
)
def test_autoscaler_events_are_reported_as_refused_scale_up_or_coming_node(ask, events, code, words):
    assert words in ask([node(gpus=2), *job(REFUSED), *events])[f"scheduling.{code}"]
    assert ask([node(), *job(RUNNING), *events]) == {}


@pytest.mark.parametrize(
    ("named", "is_coming"),
    [
        (node(gpus=2), False),
        (node(gpus=2, ready="False"), True),
        (labelled(node(gpus=None), "karpenter.sh/registered"), True),
    ],
)
def test_node_nominated_by_karpenter_counts_as_coming_only_until_initialized(ask, named, is_coming):
    said = event("Nominated", "Pod should schedule on: nodeclaim/gpu-x, node/n1", "karpenter")
    assert ("scheduling.nodeComing" in ask([named, *job(REFUSED), said])) == is_coming


@pytest.mark.parametrize(
    ("claim", "written_in", "code"),
    [("gpu-x", "default", "noScaleUp"), ("gpu-y", "default", "nodeComing"), ("gpu-x", "team", "nodeComing")],
)
def test_capacity_error_of_nominated_node_claim_is_reported_as_failed_scale_up(ask, claim, written_in, code):
    nominated = event("Nominated", "Pod should schedule on: nodeclaim/gpu-x", "karpenter")
    failed = event(
        "InsufficientCapacityError", f"NodeClaim {claim} event: none", "karpenter", claim, second=2
    )
    about = {"apiVersion": "karpenter.sh/v1", "kind": "NodeClaim", "name": claim, "uid": "uid-claim"}
    failed |= {"type": "Warning", "involvedObject": about}
    failed["metadata"]["namespace"] = written_in
    found = ask([node(gpus=2), *job(REFUSED), nominated, failed])
    assert "NodeClaim gpu-x" in found[f"scheduling.{code}"]


def test_autoscaler_refusal_is_not_reported_for_a_pod_that_fits_now(ask):
    assert "scheduling.noScaleUp" not in ask([node(), *job(REFUSED), AT_MOST])


@pytest.mark.parametrize(
    ("message", "words"),
    [
        ('running PreBind plugin "VolumeBinding": binding volumes: context deadline exceeded', "waits: "),
        ('running Bind plugin "DefaultBinder": admission webhook "guard" denied the request', "blocks: "),
    ],
)
def test_binding_timeout_gives_status_waits_and_webhook_denial_blocks(ask, message, words):
    status = {"phase": "Pending", "conditions": [{**NO_GPU, "reason": "SchedulerError", "message": message}]}
    assert ask([node(), *job(status)])["binding.failed"].startswith(words)


def test_unprovisioned_pvc_is_reported_as_waiting_or_provisioning_failed(ask):
    claim = made(
        "PersistentVolumeClaim",
        "data",
        metadata={"annotations": {"volume.kubernetes.io/selected-node": "n1"}},
        spec={
            "storageClassName": "fast",
            "accessModes": ["ReadWriteOnce"],
            "resources": {"requests": {"storage": "1Gi"}},
        },
    )
    fast = made(
        "StorageClass",
        "fast",
        "storage.k8s.io/v1",
        provisioner="disk.example",
        volumeBindingMode="WaitForFirstConsumer",
    )
    spec = spec_of(volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])
    objects = [node(), fast, claim, *job(UNTRIED, spec=spec)]
    assert "disk.example" in ask(objects)["binding.waitsForClaims"]
    failed = event("ProvisioningFailed", "quota exceeded", "disk.example", "data", "PersistentVolumeClaim")
    assert "binding.provisioningFailed" in ask([*objects, failed])
