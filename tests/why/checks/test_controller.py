"""The stage controller, and how a job is asked about: by name, by exit code, and over HTTP."""

import json
import re

import pytest

from ganger.cli.main import run
from ganger.domain.errors import NotFound
from ganger.domain.kube.phrase import Ref
from ganger.history.lookup.named_jobs import JobFinder
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.why.question import why_job
from support.commands.serving import serving
from support.objects import build
from support.objects.job_objects import (
    NODE,
    TEMPLATE,
    batch_job,
    condition,
    new_job,
    owned,
    pod,
    replicated,
    subject,
)
from support.questions.asking import answer, case_of, codes
from support.questions.creating import CREATED, thing
from support.running.api_world import Api
from support.running.observed import added, observed

JOB_SET = new_job("JobSet", replicatedJobs=[replicated("w", 1)])
CRON = new_job("CronJob", schedule="0 3 * * *", jobTemplate={"spec": {"template": TEMPLATE}})
ORDERED = new_job("StatefulSet", replicas=2, template=TEMPLATE)
FLOW = thing("Workflow", "train", api="example.com/v1")
QUEUED = {"kueue.x-k8s.io/queue-name": "gpus"}
LATE = {"activeDeadlineSeconds": 5, "status": {"startTime": "2025-12-31T00:00:00Z"}}


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("objects", "code", "status", "started"),
    [
        ([batch_job(suspend=True)], "suspended", "blocks", False),
        ([new_job("Deployment", paused=True, template=TEMPLATE)], "suspended", "blocks", False),
        ([JOB_SET, batch_job("train-w-0", by=JOB_SET, suspend=True)], "childSuspended", "blocks", False),
        ([batch_job(status=condition("Failed", "BackoffLimitExceeded"))], "failed", "blocks", False),
        ([CRON, batch_job("train-1", by=CRON, status=condition("Failed"))], "childFailed", "blocks", False),
        ([batch_job(status=condition("Failed", "DeadlineExceeded"))], "deadlineExceeded", "blocks", False),
        ([batch_job(**LATE)], "deadlineExceeded", "blocks", False),
        ([batch_job(status=condition("Complete"))], "finished", "cleared", True),
        ([batch_job(parallelism=0)], "scaledToZero", "blocks", False),
        ([new_job("Deployment", replicas=0, template=TEMPLATE)], "scaledToZero", "cleared", True),
        ([CRON], "noJobYet", "waits", False),
        ([batch_job(managedBy="kueue.x-k8s.io/multikueue")], "managedElsewhere", "unknown", None),
        ([batch_job()], "podsNotRead", "unknown", None),
        ([batch_job(), pod("other", FLOW | {"kind": "Other"})], "podsNotMade", "waits", False),
        ([ORDERED, pod("train-0", ORDERED)], "podsNotMade", "waits", False),
    ],
)
def test_each_controller_state_gives_its_finding_code_and_status(objects, code, status, started):
    told = answer([NODE, *objects], subject(objects[0]))
    expected = [(f"controller.{code}", status)]
    if objects[0]["kind"] == "CronJob" and code == "childFailed":
        expected.append(("controller.betweenRuns", "cleared"))
    assert [each for each in codes(told) if each[0].startswith("controller.")] == expected
    assert told.started is started


def test_job_suspended_by_kueue_gets_no_resume_remedy():
    told = answer([NODE, batch_job(suspend=True, labels=QUEUED)], "Job/team/train", forks=20)
    assert told.started is False
    assert "LocalQueue gpus" in told.findings[0].text
    assert "resume" not in [change.kind for change in told.would_help]


def test_suspended_job_gets_tested_resume_remedy_with_kubectl_command():
    told = answer([NODE, batch_job(suspend=True)], "Job/team/train", forks=20)
    patch = """kubectl patch job.batch train --type=merge -p '{"spec":{"suspend":false}}' -n team"""
    assert [(each.kind, each.proved, each.commands) for each in told.would_help] == [
        ("resume", True, (patch,))
    ]


def owner_cycle():
    first, second = batch_job(), batch_job("other")
    return [owned(first, second), owned(second, first)]


@pytest.mark.parametrize(
    ("objects", "said"),
    [
        ([batch_job(template={"spec": {}})], "spec.template.spec.containers: Required value"),
        ([batch_job(parallelism="two")], "spec.parallelism: Invalid value: 'two': must be a whole number"),
        ([batch_job(status={"startTime": "soon"})], "status.startTime: Invalid value: 'soon'"),
        ([batch_job() | {"apiVersion": "batch/v9"}], "its version v9 is unknown"),
        (owner_cycle(), "cycle"),
        ([pod("a", batch_job())], "it was not read"),
        ([batch_job("other"), pod("a", batch_job())], "it does not exist or was not saved"),
    ],
)
def test_invalid_or_unread_job_gives_unknown_finding_with_the_reason(objects, said):
    told = answer([NODE, *objects], "Job/team/train")
    assert any(said in each.text for each in told.findings if each.status == "unknown")


def test_job_of_unsupported_kind_is_found_through_its_event():
    about = {
        "apiVersion": "example.com/v1",
        "kind": "Workflow",
        "namespace": "team",
        "name": "train",
        "uid": "u",
    }
    event = thing(
        "Event",
        "e",
        involvedObject=about,
        type="Warning",
        reason="FailedCreate",
        message="no luck",
        lastTimestamp=CREATED,
    )
    with case_of([NODE, event], "Workflow/team/train") as case:
        assert (
            JobFinder(case.cluster, case.state, "team", only=True).find_of_kind("workflows", "train")
            == case.ref
        )
        told = why_job(case.cluster, case.ref)
    assert not told.started
    assert "no luck" in [each.said.message for each in told.findings if each.said]


def test_job_finder_resolves_names_of_podless_and_deleted_jobs(tmp_path):
    gone = batch_job("bygone", suspend=True)
    there = JOB_SET, batch_job("train-w-0", by=JOB_SET), batch_job("eval-a"), batch_job("eval-b")
    with observed(tmp_path, [*added(NODE, *there, gone), {"type": "DELETED", "object": gone}]) as cluster:
        finder = JobFinder(cluster, cluster.state, "default", only=False)
        assert (
            finder.find_of_any_kind("train")
            == finder.find_of_any_kind("rai")
            == Ref("JobSet", "team", "train")
        )
        assert finder.find_of_kind("jobs.batch", "train-w-0") == Ref("Job", "team", "train-w-0")
        assert (
            finder.find_of_any_kind("byg")
            == finder.find_of_kind("job", "bygone")
            == Ref("Job", "team", "bygone")
        )
        told = why_job(cluster, Ref("Job", "team", "bygone"))
        assert told.started is False
        assert any(code.startswith("controller.") for code, _ in codes(told))
        with pytest.raises(NotFound, match="can be job/eval-a -n team, job/eval-b -n team"):
            finder.find_of_any_kind("eval")
        with pytest.raises(NotFound, match="similar: job/eval-"):
            JobFinder(cluster, cluster.state, "team", only=True).find_of_kind("job", "eval-c")


def test_batch_job_and_volcano_job_with_same_name_are_distinguished():
    volcano = new_job("Job-volcano", tasks=[{"name": "w", "replicas": 3, "template": TEMPLATE}])
    with case_of([batch_job(), volcano], "Job/team/train") as case:
        finder = JobFinder(case.cluster, case.state, "team", only=True)
        wanted = [
            why_job(case.cluster, finder.find_of_kind(kind, "train")).job.wanted for kind in ("job", "vcjob")
        ]
    assert wanted == [1, 3]


@pytest.mark.parametrize(
    ("name", "code"),
    [
        ("job/half", 1),
        ("half", 1),
        ("pod/half-0", 0),
        ("job/whole", 0),
        ("workflow/train", 0),
        ("job/none", 2),
    ],
)
def test_why_exits_0_if_started_1_if_not_and_2_if_not_found(tmp_path, name, code):
    half, whole = batch_job("half", parallelism=2), batch_job("whole")
    items = [NODE, half, whole, pod("half-0", half), pod("whole-0", whole), pod("step", FLOW)]
    (tmp_path / "all.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    assert run(["why", name, "-n", "team", "-f", str(tmp_path / "all.json")], "ganger") == code


@pytest.mark.slow(one_in=2)
def test_why_route_finds_a_job_only_in_the_requested_namespace(store, tmp_path):
    api, file = Api(store), tmp_path / "changes.json"
    file.write_text("\n".join(map(json.dumps, added(NODE, batch_job(suspend=True)))))
    with open_file_source(file, file.name, ReadTally()) as source:
        write_sources_to_log(api.served.requests.cluster, api.clock, [source])
    for query in ("", f"?at={api.served.log.head().position}"):
        told = api.get(f"/ganger/v1/namespaces/team/jobs/train/why{query}")
        assert (told["started"], told["findings"][0]["code"]) == (False, "controller.suspended")
    code, _, message = api.refused("GET", "/ganger/v1/namespaces/other/jobs/train/why")
    assert (code, "team" in message) == (404, False)


def test_why_with_server_flag_explains_job_and_exits_2_for_unknown_job(tmp_path, capsys):
    pods = [owned(build.pod(name, gpu=8), batch_job(name)) for name in ("first", "second")]
    with serving(tmp_path) as server:
        server.client.post("/api/v1/nodes", json=build.node("n", gpu=4)).raise_for_status()
        for each in pods:
            server.client.post("/api/v1/namespaces/default/pods", json=each).raise_for_status()
        assert run(["why", "job/second", "--deadline", "0", "--server", server.url], "ganger") == 1
        assert re.match("Job default/second (has not started|cannot start)", capsys.readouterr().out)
        assert run(["why", "job/third", "--server", server.url], "ganger") == 2
