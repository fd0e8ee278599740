"""What the cluster says against a job is in the answer, for each kind of job, before and after its start."""

import copy
import json
from io import BytesIO

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.exporting.redact import redact_log
from ganger.interpreting.workloads.failed_conditions import is_failed_condition
from ganger.record.writer import RecordWriter
from ganger.testing.manifests import GPU
from ganger.why.question import why_job
from ganger.why.waiting.overview import unstarted_jobs_overview
from support.commands.cli_world import Ganger
from support.objects.job_objects import owned
from support.objects.sample_jobs import SAMPLES
from support.questions.asking import answer, case_of, codes
from support.questions.creating import CREATED, thing
from support.running.observed import added, as_listed
from support.running.record_writing import NOW, cluster_of, seen

START = parse_rfc3339(CREATED)
NODE = thing("Node", "n", namespace="", status={"allocatable": {"cpu": "64", GPU: "8", "pods": "110"}})


def at(minutes, start=START):
    return rfc3339(start + int(minutes * 60 * SECOND))


def condition(kind, status, reason="", message="", time=CREATED):
    return {"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": time}


def warning(about, message, last, first=None, reason="Invented"):
    named = {field: about["metadata"][field] for field in ("name", "namespace", "uid")}
    return thing(
        "Event",
        f"{about['kind'].lower()}-{named['name']}.{reason.lower()}",
        involvedObject={"apiVersion": about["apiVersion"], "kind": about["kind"], **named},
        firstTimestamp=first or last,
        lastTimestamp=last,
        source={"component": "unheard-of"},
        type="Warning",
        reason=reason,
        message=message,
    )


def clock(minutes):
    """An object that makes a dump so old."""
    found = thing("Namespace", "later", namespace="")
    found["metadata"]["creationTimestamp"] = at(minutes)
    return found


def running(pod, *, ready=True, since=CREATED, started=CREATED, **container):
    state = {"running": {"startedAt": started}}
    containers = [
        {"name": "main", "image": "i", "ready": ready, "restartCount": 0, "state": state, **container}
    ]
    readiness = condition("Ready", str(ready), "" if ready else "ContainersNotReady", time=since)
    status = {
        "phase": "Running",
        "startTime": started,
        "conditions": [readiness],
        "containerStatuses": containers,
    }
    return {**pod, "spec": {**pod["spec"], "nodeName": "n"}, "status": status}


def sample(kind, *, runs):
    """Return the subject of a job of two Pods, its objects, and what else the cluster has."""
    written, children = copy.deepcopy(SAMPLES[kind](2, 1 if runs else 9))
    job = written[-1]
    own = [job, *(running(each) if runs and each["kind"] == "Pod" else each for each in children)]
    return f"{job['kind']}/team/train", own, [NODE, *written[:-1]]


def with_group_and_claim(own):
    group = thing("PodGroup", "gang", api="scheduling.k8s.io/v1beta1")
    group["spec"] = {"schedulingPolicy": {"gang": {"minCount": 2}}}
    claim = thing("PersistentVolumeClaim", "data", spec={"volumeName": "disk"}, status={"phase": "Bound"})
    for pod in own[1:]:
        pod["spec"] |= {
            "schedulingGroup": {"podGroupName": "gang"},
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
        }
    return [*own, owned(group, own[0]), claim]


def plant(own, how, reason):
    """Give each object a complaint of its own. Return the new Events, and the message for each object."""
    events, messages = [], {}
    for number, each in enumerate(own):
        message = messages[f"{each['kind']}/team/{each['metadata']['name']}"] = f"acme complaint {number}"
        if how == "event":
            events.append(warning(each, message, at(20), at(2), f"{reason}{number}"))
        else:
            kind, status = (f"{reason}Degraded", "True") if how == "fault" else (f"{reason}Attached", "False")
            conditions = each.setdefault("status", {}).setdefault("conditions", [])
            conditions.append(condition(kind, status, f"{reason}{number}", message))
    return events, messages


def quoted(told):
    return {(subject, each.message) for each in told.warnings or () for subject in each.objects}


REASONS = st.text("BCDGHJKQVWXZ", min_size=3, max_size=9)


@pytest.mark.parametrize("runs", [False, True], ids=["waiting", "running"])
@pytest.mark.parametrize("kind", sorted(SAMPLES))
@settings(max_examples=3)
@given(how=st.permutations(["event", "fault", "unmet"]), reason=REASONS)
def test_an_unknown_complaint_about_any_object_of_a_job_is_in_the_answer(kind, runs, how, reason):
    subject, own, others = sample(kind, runs=runs)
    if kind == "Job.batch":
        own = with_group_and_claim(own)
    planted = [plant(own, each, f"{reason}{'ABC'[number]}") for number, each in enumerate(how)]
    events = [event for some, _ in planted for event in some]

    told = answer([*others, *own, *events, clock(21)], subject)

    assert told.started is runs
    for number, (_, messages) in enumerate(planted):
        mark = f"{reason}{'ABC'[number]}"
        about = {
            name for each in told.warnings or () if each.reason.startswith(mark) for name in each.objects
        }
        assert about == set(messages), how[number]


@pytest.mark.parametrize("kind", sorted(SAMPLES))
def test_a_healthy_job_gets_no_warning_of_its_start_and_no_old_warning(kind):
    subject, own, others = sample(kind, runs=True)
    at_start = [warning(each, "at the start", at(0.9)) for each in own]
    old = [warning(each, "long ago", at(9), reason="Old") for each in own]

    for events, minutes in ((at_start, 3), (old, 20)):
        told = answer([*others, *own, *events, clock(minutes)], subject)

        assert told.started
        assert not told.warnings
        assert not {"startup.notReady", "startup.restarted"} & {each.code for each in told.findings}


@pytest.mark.parametrize("kind", sorted(SAMPLES))
@pytest.mark.parametrize(
    ("began", "is_quoted"), [(15, True), (0.5, False)], ids=["during the run", "with the first Pod"]
)
def test_a_new_pod_hides_only_those_warnings_of_its_job_that_belong_to_the_start(kind, began, is_quoted):
    subject, own, others = sample(kind, runs=True)
    newest = [each for each in own if each["kind"] == "Pod"][-1]
    newest["metadata"]["creationTimestamp"] = newest["status"]["startTime"] = at(19)

    told = answer([*others, *own, warning(own[0], "no licence", at(18), at(began)), clock(20)], subject)

    assert told.started
    assert ((subject, "no licence") in quoted(told)) is is_quoted


@pytest.mark.parametrize(
    ("kind", "status", "reason", "has_failed"),
    [
        ("ReplicaFailure", "True", "", True),
        ("ReplicaFailure", "False", "AllCreated", False),
        ("NoErrors", "True", "Checked", False),
        ("ErrorFree", "True", "AllGood", False),
        ("FailoverReady", "True", "StandbyUp", False),
        ("Throttled", "False", "WithinLimits", False),
        ("OOMDetected", "True", "", True),
        ("Suspended", "False", "JobResumed", False),
        ("Suspended", "True", "JobSuspended", False),
        ("Running", "False", "PyTorchJobRunning", False),
        ("RayClusterSuspending", "False", "RayClusterSuspending", False),
        ("Progressing", "False", "GroupsProgressing", False),
        ("Progressing", "False", "ProgressDeadlineExceeded", True),
        ("Evicted", "False", "QuotaReserved", False),
        ("Available", "False", "MinimumReplicasUnavailable", True),
        ("Available", "False", "", False),
        ("Available", "Unknown", "Pending", False),
    ],
)
def test_which_conditions_have_failed(kind, status, reason, has_failed):
    assert is_failed_condition(kind, status, reason) is has_failed


@pytest.fixture
def why(capsys, monkeypatch, tmp_path):
    def ask(objects, *words):
        (tmp_path / "dump.json").write_text(json.dumps(as_listed(added(*objects))))
        return Ganger(capsys, monkeypatch)("why", *words, "-f", str(tmp_path / "dump.json"))

    return ask


def test_a_pod_that_is_not_ready_is_named_with_its_old_warning_and_the_exit_code_stays(why):
    _, (job, head, worker), others = sample("RayCluster.ray.io", runs=True)
    probe = warning(worker, "Readiness probe failed: timed out", at(5), CREATED, "Unhealthy")
    objects = [*others, job, head, running(worker, ready=False), probe, clock(30)]

    told = why(objects, "raycluster/train", "-n", "team")
    overview = why(objects, "-A")

    assert (told.code, overview.code) == (0, 0)
    assert "Pod train-gpu-worker-1 has not been ready for 30m" in told.out
    assert "25m ago: Unhealthy: Readiness probe failed: timed out" in told.unwrapped
    assert "1 job has started, but has warnings" in overview.out
    assert "raycluster/team/train" in overview.out


def test_a_warning_from_before_a_pod_turned_unready_is_not_quoted():
    subject, (job, first, second), others = sample("Job.batch", runs=True)
    objects = [*others, job, first, running(second, ready=False, since=at(60)), clock(65)]

    assert not answer([*objects, warning(second, "a volume was slow", at(3))], subject).warnings


@pytest.mark.parametrize(
    "before", [{}, {"terminated": {"exitCode": 137, "reason": "ContainerStatusUnknown", "startedAt": None}}]
)
def test_a_restart_without_times_is_named(why, before):
    _, (job, first, second), others = sample("Job.batch", runs=True)
    restarted = running(second, restartCount=3, lastState=before)

    told = why([*others, job, first, restarted, clock(30)], "job/train", "-n", "team")

    assert told.code == 0
    assert "container main of Pod train-1 has restarted 3 times" in told.unwrapped


def test_a_new_pod_does_not_silence_the_later_warning_of_another_pod():
    subject, (job, first, second), others = sample("Job.batch", runs=True)
    objects = [*others, job, first, running(second, started=at(59.5)), clock(60)]

    assert quoted(answer([*objects, warning(first, "Xid 79", at(60), at(5))], subject))
    assert not quoted(answer([*objects, warning(first, "no peer", at(60), at(0.5))], subject))


def test_a_warning_after_the_end_of_a_job_is_quoted_and_one_before_it_is_not():
    subject, (job, *_), others = sample("Job.batch", runs=True)
    job["status"] = {"conditions": [condition("Complete", "True", time=at(30))]}
    events = [warning(job, "no upload", at(31)), warning(job, "slow", at(29), reason="Slow")]

    assert quoted(answer([*others, job, *events], subject)) == {(subject, "no upload")}


def test_conditions_with_one_reason_are_told_apart_by_their_types(why):
    _, (job, *pods), others = sample("Job.batch", runs=True)
    failed = (condition(each, "False", "CheckFailed", f"{each} broke") for each in ("Net", "Disk"))
    job["status"] = {"conditions": list(failed)}

    text = why([*others, job, *pods], "job/train", "-n", "team").unwrapped

    assert "Net=False (CheckFailed): Net broke" in text
    assert "Disk=False (CheckFailed): Disk broke" in text


def test_a_refusal_in_a_condition_replaces_the_guess_that_the_operator_is_absent(why):
    _, (job, head, _), others = sample("RayCluster.ray.io", runs=True)
    for reason in ("FailedCreateWorkerPod", "Unheard"):
        job["status"] = {"conditions": [condition("ReplicaFailure", "True", reason, "it lacks a label")]}

        told = why([*others, job, head, clock(8)], "raycluster/train", "-n", "team")

        assert told.code == 1
        assert "it lacks a label" in told.out
        assert "install" not in told.out


@pytest.mark.parametrize(("is_ready", "code"), [(True, "controller.warns"), (False, "controller.notReady")])
def test_a_warning_replaces_the_guess_that_pods_are_not_ready_only_if_they_are(is_ready, code):
    subject, (job, cluster, head, worker), others = sample("RayJob.ray.io", runs=True)
    job["status"] = {"jobDeploymentStatus": "Initializing", "rayClusterName": "train-x7k2p"}
    objects = [
        *others,
        job,
        cluster,
        head,
        running(worker, ready=is_ready),
        warning(job, "no submitter", at(8)),
    ]

    assert codes(answer(objects, subject))[0][0] == code


@pytest.mark.parametrize("selects_cluster", [False, True])
@pytest.mark.parametrize("state", ["ready", "ready after a failed probe", "not ready", "pending"])
def test_a_ray_job_waits_for_ready_pods_only_if_some_are_not(state, selects_cluster):
    subject, (job, cluster, head, worker), others = sample("RayJob.ray.io", runs=True)
    job["status"] = {"jobDeploymentStatus": "Initializing", "rayClusterName": cluster["metadata"]["name"]}
    if selects_cluster:
        job["spec"] = {"clusterSelector": {"ray.io/cluster": cluster["metadata"]["name"]}}
        del cluster["metadata"]["ownerReferences"]
    worker = running(worker, ready=state != "not ready")
    if state == "pending":
        worker["status"] = {"phase": "Pending"}
        del worker["spec"]["nodeName"]
    if state == "ready after a failed probe":
        others.append(warning(worker, "Readiness probe failed: refused", at(1), reason="Unhealthy"))

    told = answer([*others, job, cluster, head, worker, clock(90)], subject)

    text = " ".join(each.text for each in told.findings)
    assert ("although the Pods of its RayCluster are ready" in text) is state.startswith("ready")
    if state.startswith("ready"):
        assert codes(told)[0] == ("controller.waits", "waits")
        assert "not ready" not in text
        assert "kuberay-operator" in told.would_help[0].change


DENIAL = 'admission webhook "guard" denied the request: no'
BY_POLICY = "is forbidden: ValidatingAdmissionPolicy 'guard' with binding 'all' denied request: no"
UNNAMED = "an object that its controller creates"


@pytest.mark.parametrize(
    ("kind", "resources", "message", "denied"),
    [
        ("TrainJob.trainer.kubeflow.org", ["jobsets"], DENIAL, "its JobSet"),
        ("TrainJob.trainer.kubeflow.org", ["*"], DENIAL, UNNAMED),
        ("TrainJob.trainer.kubeflow.org", None, DENIAL, UNNAMED),
        ("TrainJob.trainer.kubeflow.org", None, f'jobsets.jobset.x-k8s.io "train" {BY_POLICY}', "its JobSet"),
        ("RayJob.ray.io", ["rayclusters", "rayservices"], DENIAL, "its RayCluster"),
        ("JobSet.jobset.x-k8s.io", ["pods", "jobs"], DENIAL, "its Job"),
        ("PyTorchJob.kubeflow.org", ["services"], DENIAL, UNNAMED),
        ("PyTorchJob.kubeflow.org", ["pods", "services"], DENIAL, "its Pods"),
        ("Job.batch", None, DENIAL, "its Pods"),
        ("Job.batch", None, f'pods "train-" {BY_POLICY}', "its Pods"),
    ],
)
def test_a_denial_is_about_pods_only_if_it_can_be(kind, resources, message, denied):
    subject, (job, *_), others = sample(kind, runs=False)
    hooks = thing("ValidatingWebhookConfiguration", "c", api="admissionregistration.k8s.io/v1", namespace="")
    hooks["webhooks"] = [{"name": "guard"} | ({"rules": [{"resources": resources}]} if resources else {})]

    told = answer([*others, job, hooks, warning(job, message, at(1), reason="FailedCreate")], subject)

    assert told.findings[0].summary.endswith(f"guard denies {denied}")


@pytest.mark.parametrize("kind", ["Job.batch", "RayCluster.ray.io", "StatefulSet.apps"])
def test_redaction_covers_the_messages_of_conditions(kind):
    subject, own, others = sample(kind, runs=True)
    own = with_group_and_claim(own) if kind == "Job.batch" else own
    _, messages = plant(own, "unmet", "Acme")
    file = BytesIO()

    with case_of([*others, *own], subject) as case:
        redact_log(case.cluster.log, file, codes={}, spool=BytesIO)

    assert b"acme" not in file.getvalue()
    assert (b"Acme" in file.getvalue()) is (kind == "Job.batch")  # its reader needs the reasons of a Job
    assert file.getvalue().count(b'"status":"False"') == len(messages)


class Record:
    """A record of a Job whose two Pods run, and the positions of what was logged of their statuses."""

    def __init__(self, log):
        _, (self.job, first, self.pod), others = sample("Job.batch", runs=True)
        self.cluster = cluster_of(log)
        self.writer = RecordWriter(self.cluster, "uid-a")
        self.see(0, *others, self.job, *(running(each, started=at(0, NOW)) for each in (first, self.pod)))

    def see(self, minutes, *objects):
        self.cluster.clock.advance_to(NOW + int(minutes * 60 * SECOND))
        return self.writer.write([seen(each, "MODIFIED") for each in objects], {})

    def set_ready(self, minutes, ready):
        return self.see(minutes, running(self.pod, ready=ready, since=at(minutes, NOW), started=at(0, NOW)))

    def why(self):
        return why_job(self.cluster, Ref.parse("Job/team/train"), now=self.cluster.clock.now(), budget=None)


def test_a_pod_that_gets_ready_soon_adds_no_event(log):
    record = Record(log)

    assert [*record.set_ready(1, False), *record.see(2), *record.set_ready(2.9, True), *record.see(60)] == []


def test_a_record_shows_a_pod_that_stays_unready_without_another_change_of_it(log):
    record = Record(log)
    record.set_ready(1, False)
    record.writer = RecordWriter(record.cluster, "uid-a")  # the recorder restarts

    record.see(3)
    assert codes(record.why()) == [("startup.notReady", "cleared")]
    assert unstarted_jobs_overview(record.cluster, None, None).started_with_warnings == ("Job/team/train",)

    record.set_ready(4, True)
    assert codes(record.why()) == []


@pytest.mark.parametrize("minutes", [0.5, 3, 10])
def test_a_flapping_probe_adds_a_bounded_number_of_events(log, minutes):
    record = Record(log)

    logged = [event for turn in range(1, 201) for event in record.set_ready(turn * minutes, turn % 2 == 0)]

    assert len(logged) <= 6


def test_a_record_quotes_a_warning_whose_repetitions_it_skips(log):
    record = Record(log)
    for minutes in range(2, 62):
        record.see(minutes, warning(record.job, "still", at(minutes, NOW), at(2, NOW)))

    assert quoted(record.why()) == {("Job/team/train", "still")}

    record.see(120)
    assert quoted(record.why()) == set()
