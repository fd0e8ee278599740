"""A queue's controller, and KAI's reservation Pod, get the ordinary checks when they are in a job's way."""

import gzip
import json
import re

import msgspec
import pytest

from ganger.audit.periods.examination import case_in, examine
from ganger.domain.kube.phrase import Audience, Ref
from ganger.why.question import why_job
from support.commands.cli_world import Ganger
from support.objects.job_objects import NODE, TEMPLATE, new_job, owned
from support.objects.queued_jobs import FIT, full_kai_queue, full_kueue_queue, full_volcano_queue
from support.paths import DATA
from support.questions.asking import answer, case_of, codes
from support.questions.creating import CREATED, spec_of, thing
from support.running.observed import refused

DOWN = "queue.controllerDown"
KUEUE = "kueue-controller-manager"
PROGRAMS = [
    pytest.param(full_kueue_queue, KUEUE, id="Kueue"),
    pytest.param(full_volcano_queue, "volcano-scheduler", id="Volcano's scheduler"),
    pytest.param(full_volcano_queue, "volcano-controllers", id="Volcano's controller"),
    pytest.param(full_kai_queue, "kai-scheduler-default", id="KAI's scheduler"),
    pytest.param(full_kai_queue, "binder", id="KAI's binder"),
]


def with_container(pod, phase, **fields):
    container = {"name": "main", "image": "i", **fields}
    return pod | {"status": {"phase": phase, "containerStatuses": [container]}}


def runs(pod):
    return pod | {"status": {"phase": "Running"}}


def starts(pod):
    return with_container(pod, "Pending", state={"waiting": {"reason": "ContainerCreating"}})


def crashes(pod):
    ended = {"reason": "OOMKilled", "exitCode": 137, "startedAt": CREATED, "finishedAt": CREATED}
    waiting = {"waiting": {"reason": "CrashLoopBackOff"}}
    return with_container(pod, "Running", restartCount=5, state=waiting, lastState={"terminated": ended})


def lacks_image(pod):
    return with_container(pod, "Pending", state={"waiting": {"reason": "ImagePullBackOff"}})


def is_rejected(pod):
    return pod | {"status": {"phase": "Failed", "reason": "UnexpectedAdmissionError", "message": "no device"}}


def fits_nowhere(pod):
    pending = pod | {"spec": spec_of({"cpu": "900"}), "status": {"phase": "Pending"}}
    return refused(pending, "0/1 nodes are available: 1 Insufficient cpu.")


def installed(name, *states, replicas=None):
    """Return a Deployment in the namespace `x9-system`, with a Pod in each of `states`."""
    replicas = len(states) if replicas is None else replicas
    spec = spec_of(limits={"memory": "1Mi"}, restartPolicy="Always")
    fields = {"replicas": replicas, "template": {"spec": spec}, "status": {"replicas": replicas}}
    deployment = new_job("Deployment", name, **fields)
    replica_set = new_job("ReplicaSet", f"{name}-5d", by=deployment, **fields)
    objects = [deployment, replica_set]
    for index, state in enumerate(states):
        pod = thing("Pod", f"{name}-5d-{index}", spec=spec | {"nodeName": "n"})
        objects.append(state(owned(pod, replica_set)))
    for each in objects:
        each["metadata"]["namespace"] = "x9-system"
    return objects


@pytest.mark.parametrize(("cluster", "name"), PROGRAMS)
@pytest.mark.parametrize(
    ("states", "cause", "remedy"),
    [
        pytest.param([crashes], "OOMKilled", "raise the memory limit", id="crashes"),
        pytest.param([fits_nowhere], "900 cpu", "find out why Pod x9-system/", id="unschedulable"),
        pytest.param([], "scaled to zero", "scale up", id="scaled to zero"),
    ],
)
def test_a_controller_that_is_down_is_the_cause_and_no_remedy_is_tested(cluster, name, states, cause, remedy):
    told = answer([*cluster(), *installed(name, *states)], FIT, forks=20)
    assert codes(told)[0] == (DOWN, "blocks")
    assert cause in told.findings[0].text
    assert told.outlook == "stuck"
    assert remedy in told.would_help[0].change
    assert not any(each.proved or each.then_waits or each.is_wait_for_jobs for each in told.would_help)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(("cluster", "name"), PROGRAMS)
@pytest.mark.parametrize(
    "install",
    [
        pytest.param(lambda name: installed(name, crashes, runs), id="another replica runs"),
        pytest.param(lambda name: installed(name, starts), id="it is starting"),
        pytest.param(lambda name: installed(name, replicas=1), id="its Pod was not read"),
        pytest.param(lambda name: [*installed(name), *installed(f"b-{name}", runs)], id="installed twice"),
        pytest.param(lambda name: [], id="nothing of it was read"),
    ],
)
def test_a_controller_that_may_work_is_not_blamed(cluster, name, install):
    told = answer([*cluster(), *install(name)], FIT)
    assert DOWN not in dict(codes(told))
    assert told.outlook == "waiting"


@pytest.mark.parametrize(("cluster", "name"), PROGRAMS)
def test_a_running_job_needs_no_controller(cluster, name):
    assert answer([*cluster(), *installed(name, crashes)], "Job/team/holder").started


def test_the_controller_of_another_system_is_not_blamed():
    others = [*installed("volcano-scheduler", crashes), *installed("binder", crashes)]
    assert answer([*full_kueue_queue(), *others], FIT).outlook == "waiting"
    assert answer([*full_volcano_queue(), *installed(KUEUE, crashes)], FIT).outlook == "waiting"


@pytest.mark.parametrize(
    ("name", "is_blamed"), [("volcano-scheduler", True), ("volcano-scheduler-exporter", False)]
)
def test_in_a_users_namespace_only_the_exact_name_is_blamed(name, is_blamed):
    program = installed(name, crashes)
    for each in program:
        each["metadata"]["namespace"] = "lab"
    assert (DOWN in dict(codes(answer([*full_volcano_queue(), *program], FIT)))) is is_blamed


def test_a_deactivated_job_keeps_its_own_cause():
    objects = full_kueue_queue()
    next(each for each in objects if each["metadata"]["name"] == "job-fit")["spec"]["active"] = False
    found = [code for code, _ in codes(answer([*objects, *installed(KUEUE, crashes)], FIT))]
    assert found[0] == "queue.deactivated"
    assert DOWN in found


def test_a_job_without_a_workload_names_kueues_crash():
    objects = [each for each in full_kueue_queue() if each["kind"] in ("Job", "Node", "Pod")]
    assert codes(answer([*objects, *installed(KUEUE, crashes)], FIT))[0] == (DOWN, "blocks")


def test_a_controller_whose_pod_is_refused_has_that_cause():
    deployment, replica_set = installed(KUEUE, replicas=1)
    deployment["status"] = replica_set["status"] = {}
    hard = {"hard": {"pods": "0"}}
    quota = thing("ResourceQuota", "none", namespace="x9-system", spec=hard, status=hard)
    told = answer([*full_kueue_queue(), deployment, replica_set, quota], FIT)
    assert told.findings[0].code == DOWN
    assert "ResourceQuota none" in told.findings[0].text


@pytest.mark.parametrize("name", ["pod-grouper", "kai-scheduler-default"])
def test_a_pod_without_its_podgroup_needs_kais_programs(name):
    objects = [each for each in full_kai_queue() if each["metadata"]["name"] != "pg-fit"]
    del next(each for each in objects if each["metadata"]["name"] == "fit-0")["metadata"]["annotations"]
    assert answer([*objects, *installed(name, crashes)], FIT).findings[0].code == DOWN


def test_a_scheduler_that_is_down_is_one_cause_with_one_remedy():
    objects = [each for each in full_kai_queue() if "holder" not in each["metadata"]["name"]]
    told = answer([*objects, *installed("kai-scheduler-default", lacks_image)], FIT, forks=20)
    assert [each.code for each in told.findings if each.is_blocking] == [DOWN]
    assert len(told.would_help) == 1


def test_any_other_scheduler_gets_the_ordinary_checks():
    job, pod = (each for each in full_kai_queue() if each["metadata"]["name"] in ("fit", "fit-0"))
    pod["spec"]["schedulerName"] = "yunikorn"
    del pod["metadata"]["annotations"]
    told = answer([NODE, job, pod, *installed("yunikorn-scheduler", crashes)], FIT, forks=20)
    assert told.findings[0].code == "scheduling.noScheduler"
    assert "OOMKilled" in told.findings[0].text
    assert "raise the memory limit" in told.would_help[0].change


def test_a_controller_that_waits_for_itself_is_examined_once():
    objects = installed(KUEUE, fits_nowhere)
    objects[-1]["spec"]["schedulingGates"] = [{"name": "kueue.x-k8s.io/admission"}]
    assert answer([*full_kueue_queue(), *objects], FIT).findings[0].code == DOWN


@pytest.mark.parametrize("state", [crashes, fits_nowhere])
def test_a_controller_is_down_for_a_job_whichever_job_was_examined_first(state):
    untouched = new_job("Job-volcano", "new", tasks=[{"name": "w", "replicas": 1, "template": TEMPLATE}])
    del untouched["status"]
    objects = [*full_volcano_queue(), untouched, *installed("volcano-controllers", state)]
    with case_of(objects, "Job/team/new") as first:
        assert "named like its operator" in Audience().render(examine(first).summary)
        assert examine(case_in(first.cluster, first.state, first.now, Ref.parse(FIT))).code == DOWN


def test_a_tenant_learns_only_that_the_controller_is_down():
    with case_of([*full_kueue_queue(), *installed(KUEUE, crashes)], FIT) as case:
        told = why_job(case.cluster, case.ref, sees=Audience.for_tenant("team").sees)
    assert told.findings[0].code == DOWN
    assert "Kueue's controller" in told.findings[0].summary
    assert not any(word in msgspec.json.encode(told) for word in (b"x9-system", b"OOM", b"memory limit"))


@pytest.mark.parametrize(("cluster", "name"), [PROGRAMS[0], PROGRAMS[1], PROGRAMS[3]])
def test_whatif_starts_no_job_while_its_controller_is_down(cluster, name, tmp_path, capsys, monkeypatch):
    job = next(each for each in cluster() if each["metadata"]["name"] == "fit")
    del job["metadata"]["uid"], job["status"]
    empty = [each for each in cluster() if not re.search("fit|holder", each["metadata"]["name"])]
    dump, manifest = tmp_path / "cluster.json", tmp_path / "job.json"
    items = [*empty, *installed(name, crashes)]
    dump.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    manifest.write_text(json.dumps(job))
    ganger = Ganger(capsys, monkeypatch)
    code, out, _ = ganger("whatif", "--from", str(dump), "-f", str(manifest), "--require-start")
    assert code != 0, out
    assert re.search("would (not )?start: .* is not running", out), out


def saved_binder_case(name):
    return json.loads(gzip.decompress((DATA / "saved_clusters/binder/cases.json.gz").read_bytes()))[name]


@pytest.mark.parametrize(
    ("state", "cause"),
    [
        (lacks_image, "cannot be pulled"),
        (fits_nowhere, "900 cpu"),
        (is_rejected, "could not provide the requested devices"),
        (crashes, "OOMKilled"),
    ],
)
def test_kais_reservation_pod_gets_the_ordinary_checks(state, cause):
    objects = saved_binder_case("binder-reservation")
    pod = next(each for each in objects if each["kind"] == "Pod" and "reserv" in each["metadata"]["name"])
    others = [each for each in objects if each is not pod and "reserv" not in each["metadata"]["name"]]
    told = answer([*others, state(pod)], "Job/default/train")
    assert told.findings[0].code == "binding.binderFailed"
    assert cause in told.findings[0].text


def test_a_binder_that_gives_no_answer_gets_the_ordinary_checks():
    objects = [each for each in saved_binder_case("binder-down") if "binder" not in each["metadata"]["name"]]
    program = installed("binder", crashes)
    program[-1]["spec"]["nodeName"] = next(each for each in objects if each["kind"] == "Node")["metadata"][
        "name"
    ]
    told = answer([*objects, *program], "Job/default/train")
    assert codes(told)[0] == ("binding.waitsForBinder", "blocks")
    assert "OOMKilled" in told.findings[0].text
