"""What programs write when they stop a job becomes a sign, in every kind of source. Routine does not."""

import json
from io import BytesIO

import msgspec
import pytest
from msgspec.structs import replace

from ganger.domain.events import Event, ObjectObserved
from ganger.domain.kube.kinds import EVENT
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.exporting.redact import redact_log
from ganger.interpreting.describing.stop_words import describe_detail
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.interpreting.workloads.lives.pod_life import PodLife
from ganger.interpreting.workloads.read_kinds.events import events_about
from ganger.interpreting.workloads.stops.merging import merge_signs
from ganger.interpreting.workloads.stops.signs import signs_in, signs_in_object
from ganger.sources.api_server.lists import Collection
from ganger.sources.reading.audit_logs import open_audit_log
from ganger.sources.reading.dump_writer import trim_for_dump
from ganger.store.files.importing import import_log
from ganger.worker.cluster import Cluster
from support.running.observed import added, observed

METADATA = {"name": "train", "namespace": "ml", "uid": "train-uid", "resourceVersion": "1"}
PROBE_KILL = "Container main failed startup probe, will be restarted"
RAY_DELETION = "Deleted worker Pod ml/w; Pod status: Failed; Ray container terminated status: "
RAY_EXIT = "&ContainerStateTerminated{ExitCode:137,Signal:0,Reason:OOMKilled,Message:hush,}"
SHUTDOWN = "Pod was terminated in response to imminent node shutdown."
STOPS = [
    ("Pod", "Preempted", "Preempted by pod 1f on node a", "preemptedByScheduler", ""),
    ("Pod", "Evict", "Pod is evicted, because of reclaim", "preemptedByScheduler", "reclaim"),
    ("Pod", "Evicted", "The node was low on resource: memory. ", "evictedByKubelet", "memory"),
    (
        "Pod",
        "Evicted",
        'Usage of EmptyDir volume "a" exceeds',
        "evictedByKubelet",
        "the sizeLimit of emptyDir a",
    ),
    (
        "Pod",
        "DeadlineExceeded",
        "Pod was active on the node longer",
        "evictedByKubelet",
        "the activeDeadlineSeconds of its Pod",
    ),
    ("Pod", "Evict", "Pod is evicted, because of shuffle", "evicted", "shuffle"),
    ("Pod", "Preempting", "Preempted in order to admit critical pod", "evictedByKubelet", "critical Pod"),
    ("Pod", "Evicted", "Evicted pod: Underutilized", "scaledDown", "Underutilized"),
    ("Pod", "ScaleDown", "deleting pod for node scale down", "scaledDown", ""),
    ("Pod", "TaintManagerEviction", "Marking for deletion Pod ml/train", "nodeLost", "NoExecute taint"),
    ("Pod", "PodLifeTime", "pod eviction from a node by sigs.k8s.io/descheduler", "evicted", "PodLifeTime"),
    ("Pod", "Killing", PROBE_KILL, "probeFailed", "startup"),
    ("PodGroup", "Evict", "Pod ml/w was preempted by workload ml/hot.", "preemptedByScheduler", ""),
    ("Workload", "EvictedDueToPreempted", "Preempted to accommodate a workload", "preemptedByQueue", ""),
    ("Workload", "EvictedDueToPodsReadyTimeout", "Exceeded", "evictedByQueue", "PodsReadyTimeout"),
    ("LeaderWorkerSet", "RecreateGroup", "Worker pod w failed, deleted leader", "restartedByOperator", ""),
    ("JobSet", "RestartJobSetFailurePolicyAction", "applying RestartJobSet", "restartedByOperator", ""),
    ("PyTorchJob", "PyTorchJobRestarting", "job train is restarting", "restartedByOperator", ""),
    ("PyTorchJob", "ExitedWithCode", "Pod: ml.w exited with code 1", "containerFailed", "exit code 1"),
    ("Job", "ExecuteAction", "Start to execute action RestartJob ", "restartedByOperator", ""),
    ("RayCluster", "DeletedWorkerPod", RAY_DELETION + RAY_EXIT, "restartedByOperator", "OOMKilled"),
    (
        "SparkApplication",
        "SparkExecutorFailed",
        "Executor w failed with ExitCode: 137, Reason: OOMKilled",
        "containerFailed",
        "OOMKilled",
    ),
]
NO_STOPS = [
    ("Pod", "Killing", "Stopping container main"),
    ("Pod", "Killing", "Init container proxy failed liveness probe"),
    ("Pod", "Evicted", "The node had condition: [DiskPressure]. "),
    ("Pod", "TaintManagerEviction", "Cancelling deletion of Pod ml/train"),
    ("Pod", "EvictionFailed", "pod eviction from a node by sigs.k8s.io/descheduler failed: limit exceeded"),
    ("Workload", "EvictedDueToDeactivated", "The workload is deactivated"),
    ("Workload", "PreemptedWorkload", "Preempted workload ml/other"),
    ("PyTorchJob", "ExitedWithCode", "Pod: ml.w exited with code 0"),
    ("Job", "ExecuteAction", "Start to execute action ResumeJob "),
    ("RayCluster", "DeletedWorkerPod", "Deleted pod ml/w"),
    ("RayCluster", "DeletedWorkerPod", RAY_DELETION + "nil"),
]


def time(second):
    return rfc3339(second * SECOND)


def event(kind, reason, message, *, name="train", last=100, **fields):
    version = "v1" if kind == "Pod" else "example.com/v1"
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {**METADATA, "name": name, "uid": name},
        "involvedObject": {"apiVersion": version, "kind": kind, **METADATA, "uid": f"{name}-uid"},
        "type": "Normal",
        "reason": reason,
        "message": message,
        "firstTimestamp": time(100),
        "lastTimestamp": time(last),
        **fields,
    }


def pod(status, **spec):
    spec = {"containers": [{"name": "main"}], "nodeName": "a", **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": METADATA, "spec": spec, "status": status}


def condition(name, reason, message="", status="True"):
    return {
        "type": name,
        "status": status,
        "reason": reason,
        "message": message,
        "lastTransitionTime": time(100),
    }


def exited(code, name="main", field="state"):
    return {"name": name, field: {"terminated": {"exitCode": code, "finishedAt": time(100)}}}


def observation(manifest):
    return Observation("MODIFIED", "", manifest["kind"], manifest)


def watch(*manifests, now=100):
    observer = Observer()
    payloads = (
        payload for each in manifests for payload in observer.observe(observation(each), now * SECOND)
    )
    return [Event(position, now * SECOND, payload) for position, payload in enumerate(payloads, 1)]


def signs_of(events):
    return [sign for each in events for _, _, sign in signs_in(each)]


def causes_in(cluster):
    signs = signs_of(map(cluster.event, range(1, cluster.position + 1)))
    # Redaction hides the name of a volume.
    named_alike = (replace(sign, detail_names=("a",) * len(sign.detail_names)) for sign in signs)
    return [(sign.cause, describe_detail(sign)) for sign in named_alike]


@pytest.mark.parametrize(("kind", "reason", "message", "cause", "detail"), STOPS)
def test_a_normal_event_with_a_cause_is_watched_and_dumped(kind, reason, message, cause, detail):
    written = event(kind, reason, message)
    dumped = trim_for_dump(observation(written))
    (sign,) = signs_of(watch(written))
    assert (sign.at, sign.cause, describe_detail(sign)) == (100 * SECOND, cause, detail)
    assert signs_of(watch(dumped)) == [sign]
    assert "hush" not in json.dumps(dumped) + sign.said.message
    assert f"reason!={reason}" not in Collection(EVENT).field_selector(watch=True)["fieldSelector"].split(",")


@pytest.mark.parametrize(("kind", "reason", "message"), NO_STOPS)
def test_a_similar_event_is_no_sign(kind, reason, message):
    assert signs_of(watch(event(kind, reason, message))) == []


def test_a_redacted_log_has_the_same_causes(tmp_path):
    events = [event(*row[:3], name=f"e{number}") for number, row in enumerate(STOPS + NO_STOPS)]
    target = condition("DisruptionTarget", "TerminationByKubelet", SHUTDOWN)
    with observed(tmp_path, added(*events, pod({"phase": "Failed", "conditions": [target]}))) as cluster:
        file = BytesIO()
        redact_log(cluster.log, file, codes={}, spool=BytesIO)
        file.seek(0)
        import_log(cluster.log.store, "shared", file)
        shared = Cluster.open(cluster.log.store, "shared", clock=cluster.clock)
        assert causes_in(cluster) == [row[3:] for row in STOPS] + [("nodeLost", "shutdown")] * 2
        assert causes_in(shared) == causes_in(cluster)


@pytest.mark.parametrize(
    ("preemptor", "node"), [("pod 1f on node a", "a"), ("podgroup 1f on node cluster", "")]
)
def test_a_preemption_names_the_preemptor_and_the_node(preemptor, node):
    (sign,) = signs_of(watch(event("Pod", "Preempted", f"Preempted by {preemptor}")))
    assert (sign.preemptor, sign.node) == (("1f",), node)


def test_a_kill_is_kept_but_is_no_warning(tmp_path):
    with observed(tmp_path, added(event("Pod", "Killing", PROBE_KILL))) as cluster:
        assert events_about(cluster.state, "ml", "train-uid") == []
        assert len(events_about(cluster.state, "ml", "train-uid", with_notes=True)) == 1


def test_each_repetition_of_a_kill_is_logged_with_its_count():
    kills = [event("Pod", "Killing", PROBE_KILL, count=count, last=80 + 20 * count) for count in (1, 2, 3)]
    assert {(sign.at // SECOND, sign.count) for sign in signs_of(watch(*kills))} == {
        (100, 1),
        (120, 2),
        (140, 3),
    }


@pytest.mark.parametrize(
    ("status", "stops"),
    [
        pytest.param({"containerStatuses": [exited(1)]}, [("containerFailed", "main")], id="crash"),
        pytest.param({}, [("containerFailed", "")], id="only the phase"),
        pytest.param(
            {"initContainerStatuses": [exited(1, "init")]}, [("containerFailed", "init")], id="init"
        ),
        pytest.param(
            {
                "initContainerStatuses": [exited(143, "proxy")],
                "containerStatuses": [exited(0)],
                "phase": "Running",
            },
            [],
            id="a sidecar's end",
        ),
        pytest.param({"reason": "OutOfcpu", "message": "Pod was rejected: no cpu"}, [], id="rejected"),
        pytest.param(
            {"reason": "Evicted", "containerStatuses": [exited(137)]},
            [("evictedByKubelet", "")],
            id="evicted",
        ),
        pytest.param(
            {"conditions": [condition("DisruptionTarget", "DeletionByPodGC")]},
            [("nodeLost", "")],
            id="node gone",
        ),
        pytest.param(
            {"conditions": [condition("DisruptionTarget", "", status="False")], "phase": "Running"},
            [],
            id="withdrawn",
        ),
        pytest.param(
            {
                "conditions": [condition("TerminationTarget", "WorkloadDeleted")],
                "containerStatuses": [exited(143)],
            },
            [],
            id="its Workload is deleted",
        ),
    ],
)
def test_the_last_status_of_a_pod(status, stops):
    signs = signs_of(watch(pod({"phase": "Running"}), pod({"phase": "Failed", **status})))
    run = PodLife(key="train", node="a", bound=SECOND, ended=100 * SECOND, signs=tuple(signs))
    assert [(stop.cause, stop.container) for stop in merge_signs([run]).stops] == stops


@pytest.mark.parametrize(
    ("kind", "status", "dated", "undated"),
    [
        ("JobSet.jobset.x-k8s.io", {"restarts": 3}, 0, {"restartedByOperator": 3}),
        ("Job.batch.volcano.sh", {"retryCount": 3, "resumeCount": 1}, 0, {"restartedByOperator": 2}),
        ("JobSet.jobset.x-k8s.io", {"restarts": "many"}, 0, {}),
        ("SparkApplication.sparkoperator.k8s.io", {"executionAttempts": 1}, 0, {}),
        ("Workload.kueue.x-k8s.io", {"conditions": [condition("Requeued", "Preempted")]}, 1, {}),
        (
            "Workload.kueue.x-k8s.io",
            {
                "conditions": [condition("Evicted", "Preempted")],
                "schedulingStats": {
                    "evictions": [{"reason": "Preempted", "count": 3}, {"reason": "Deactivated", "count": 1}]
                },
            },
            1,
            {"preemptedByQueue": 2},
        ),
    ],
)
def test_counters_give_stops_without_inventing_times(kind, status, dated, undated):
    signs = [sign for _, _, sign in signs_in_object(kind, {"metadata": METADATA, "status": status})]
    merged = merge_signs([], signs)
    assert (len(merged.stops), dict(merged.undated)) == (dated, undated)


@pytest.mark.parametrize(
    ("reporter", "reason", "node", "now", "is_kept"),
    [
        pytest.param("yunikorn", "Informational", "", 100, True, id="a cause"),
        pytest.param("yunikorn", "Scheduling", "", 100, False, id="routine"),
        pytest.param("yunikorn", "Scheduling", "", 200, True, id="routine, and the Pod still waits"),
        pytest.param("yunikorn", "Informational", "a", 200, False, id="the Pod has a node"),
        pytest.param("neg-readiness", "Informational", "", 200, False, id="another program"),
    ],
)
def test_messages_of_the_own_scheduler_are_kept_while_a_pod_waits(reporter, reason, node, now, is_kept):
    said = trim_for_dump(observation(event("Pod", reason, "text", reportingComponent=reporter)))
    events = watch(pod({}, nodeName=node, schedulerName="yunikorn"), said, now=now)
    assert any(isinstance(each.payload, ObjectObserved) for each in events) is is_kept


@pytest.mark.parametrize(("kind", "reason", "message"), [row[:3] for row in STOPS])
def test_an_audit_log_passes_on_a_normal_event_with_a_cause(kind, reason, message):
    request = {
        "kind": "Event",
        "apiVersion": "audit.k8s.io/v1",
        "level": "RequestResponse",
        "stage": "ResponseComplete",
        "verb": "create",
        "auditID": "event",
        "objectRef": {"resource": "events", "namespace": "ml", "name": "train", "apiVersion": "v1"},
        "responseStatus": {"code": 201},
        "responseObject": event(kind, reason, message),
        "requestReceivedTimestamp": time(100),
        "stageTimestamp": time(100),
    }
    creation = request | {
        "auditID": "pod",
        "objectRef": request["objectRef"] | {"resource": "pods"},
        "responseObject": pod({}),
    }
    with open_audit_log([msgspec.json.encode(each) for each in (creation, request)], "log") as log:
        assert [seen.kind for _, _, seen in log.observations] == ["Pod", "Event"]
