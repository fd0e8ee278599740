"""A job has started only with proof that its Pods run."""

import gzip
import json
import re
from copy import deepcopy
from pathlib import Path

import pytest

from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.why.answer.headline import format_pod_counts
from ganger.why.question import why_job
from ganger.why.waiting.by_cause import JobsByCause
from support.commands.cli_world import Ganger
from support.objects.job_objects import NODE, batch_job, pod, subject
from support.paths import DATA
from support.questions.asking import answer, case_of, codes
from support.questions.creating import thing
from support.running.observed import added, observed

CASES = json.loads(gzip.decompress((DATA / "saved_clusters" / "kubelet" / "cases.json.gz").read_bytes()))
UNDER_WAY = {
    "bound-no-status": ("startup.noWord", "104s"),
    "container-creating": ("startup.creating", "112s"),
    "pull-hangs": ("startup.pulling", "4m54s"),
    "sidecar-probe": ("startup.sidecarNotStarted", "3m5s"),
}
TRAIN = "Job/team-a/train"
RESTART = parse_rfc3339("2026-06-01T00:00:00Z")


@pytest.fixture
def ganger(capsys, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    return Ganger(capsys, monkeypatch)


def dump(*objects):
    Path("dump.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    return "dump.json"


@pytest.mark.slow(one_in=11, ci_one_in=5)
@pytest.mark.parametrize("name", CASES)
def test_why_exits_0_only_for_started_jobs_in_real_kubelet_cases(ganger, name):
    case = CASES[name]
    Path("watch.json").write_text("\n".join(map(json.dumps, added(*case["items"]))))
    assert ganger("log", "import", "watch.json").code == 0
    for source in (("-f", dump(*case["items"])), ()):
        code, out, _ = ganger("why", *case["ask"], "--level", "0", *source)
        verdict = "has succeeded" if name == "healthy-finished" else "has started"
        assert (code, verdict in out) == (case["exit"], not case["exit"]), out
    listed = ganger("why", "-A", "-f", "dump.json").out
    assert (f"job/team-a/{case['ask'][0].removeprefix('job/')} " in listed) == bool(case["exit"])


@pytest.mark.parametrize("name", UNDER_WAY)
def test_startup_in_progress_names_node_and_age_and_counts_as_waiting(name):
    code, age = UNDER_WAY[name]
    with case_of(CASES[name]["items"], TRAIN) as case:
        headline = why_job(case.cluster, case.ref).findings[0]
        (counted,) = JobsByCause(case.cluster).refresh_jobs()
    assert (headline.code, counted.code, counted.outlook) == (code, code, "waiting")
    assert headline.text.endswith(f"on node n1 for {age}")


@pytest.mark.parametrize(
    ("name", "headline"),
    [
        ("crash-never-replaced", ("startup.crashed", "blocks")),
        ("crash-onfailure-briefly-runs", ("startup.crashed", "blocks")),
        ("sysctl-replaced", ("startup.rejected", "waits")),
        ("evicted-storage", ("startup.evicted", "blocks")),
    ],
)
def test_crash_rejection_or_eviction_is_main_cause_until_a_pod_runs(name, headline):
    assert codes(answer(CASES[name]["items"], TRAIN))[0] == headline


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("bad-command", "correct the command of the container"),
        ("bad-command-onfailure", "the command of container worker is not in its image"),
        ("cni-missing", "the node has no network plugin (CNI)"),
        ("cni-missing-unscheduled", "Node n2, which it could use, has no network plugin (CNI)"),
        ("gang-waits-terminating", "Pod team-a/wide-rrsxr is stuck in Terminating"),
        ("hostpath-type", "hostPath.type of volume v"),
        ("nonroot", "securityContext.runAsUser"),
        ("outofcpu", "without nodeName"),
        ("pull-unauthorized", "create Secret regcred"),
        ("sysctl", "without net.core.somaxconn in securityContext.sysctls"),
    ],
)
def test_why_names_root_cause_or_fix_for_kubelet_failures(ganger, name, words):
    out = ganger("why", *CASES[name]["ask"], "-f", dump(*CASES[name]["items"])).out
    assert words in " ".join(out.split())


def restarted(job, last_s):
    ended = {"exitCode": 1, "startedAt": rfc3339(RESTART - last_s * SECOND), "finishedAt": rfc3339(RESTART)}
    states = {"state": {"running": {"startedAt": rfc3339(RESTART)}}, "lastState": {"terminated": ended}}
    found = pod("train-0", job)
    found["status"]["containerStatuses"] = [{"name": "main", "restartCount": 1, **states}]
    return found


@pytest.mark.parametrize(
    ("last_s", "this_s", "started"),
    [(12, 21, False), (12, 22, True), (595, 599, False), (595, 600, True), (600, 0, True)],
)
def test_restarted_container_counts_as_started_after_outlasting_last_run(last_s, this_s, started):
    job = batch_job()
    with case_of([NODE, job, restarted(job, last_s)], subject(job)) as case:
        told = why_job(case.cluster, case.ref, now=RESTART + this_s * SECOND)
    assert (told.started, told.job.running) == (started, int(started))


def test_the_wait_of_a_crashed_container_begins_at_its_restart_and_ends_with_time_alone():
    job = batch_job()
    with case_of([NODE, job, restarted(job, 12)], subject(job)) as case:
        followed = JobsByCause(case.cluster)
        case.cluster.clock.advance_to(RESTART + SECOND)
        assert [each.since for each in followed.refresh_jobs()] == [RESTART]
        case.cluster.clock.advance_to(RESTART + 100 * SECOND)
        assert followed.refresh_jobs() == []


@pytest.mark.parametrize(
    ("policy", "main", "this_s", "started"),
    [
        ("Always", {"running": {}}, 21, False),
        ("Always", {"running": {}}, 22, True),
        ("Always", {"terminated": {"exitCode": 0}}, 21, True),
        (None, {"running": {}}, 21, True),
    ],
)
def test_crashing_sidecar_means_not_started_while_main_container_runs(policy, main, this_s, started):
    job = batch_job()
    member = restarted(job, 12)
    member["spec"]["initContainers"] = [{"name": "proxy", "image": "proxy", "restartPolicy": policy}]
    status = member["status"]
    status["initContainerStatuses"] = [status["containerStatuses"][0] | {"name": "proxy", "started": True}]
    status["containerStatuses"] = [{"name": "main", "state": main}]
    with case_of([NODE, job, member], subject(job)) as case:
        told = why_job(case.cluster, case.ref, now=RESTART + this_s * SECOND)
    assert told.started is started
    assert started or "sidecar proxy exited with code 1" in told.findings[0].text


@pytest.mark.parametrize(
    ("has_hook", "reasons", "code"),
    [
        (True, ["Started"], "startup.inHook"),
        (True, ["Pulling", "Pulled", "Started"], "startup.inHook"),
        (True, ["Started", "Pulled"], "startup.creating"),
        (True, ["Started", "Pulling"], "startup.pulling"),
        (True, [], "startup.creating"),
        (False, ["Started"], "startup.creating"),
    ],
)
def test_post_start_hook_is_reported_only_if_last_event_is_started(has_hook, reasons, code):
    items = deepcopy(CASES["pull-hangs"]["items"])
    pulling = next(each for each in items if each.get("reason") == "Pulling")
    items.remove(pulling)
    if has_hook:
        member = next(each for each in items if each["kind"] == "Pod")
        member["spec"]["containers"][0]["lifecycle"] = {"postStart": {"sleep": {"seconds": 600}}}
    for second, reason in enumerate(reasons):
        time = rfc3339(parse_rfc3339(pulling["lastTimestamp"]) + second * SECOND)
        metadata = pulling["metadata"] | {"name": f"step{second}", "uid": f"step{second}"}
        items.append(pulling | {"reason": reason, "metadata": metadata, "lastTimestamp": time})
    assert codes(answer(items, TRAIN))[0] == (code, "waits")


@pytest.mark.parametrize(
    ("name", "time", "is_quoted"),
    [
        ("train-nzdqg", "02:59:37", True),
        ("train-b-nzdqg", "02:59:37", False),
        ("train-nzdqg", "02:00:00", False),
    ],
)
def test_job_past_deadline_quotes_warning_of_its_deleted_pod(ganger, name, time, is_quoted):
    items = deepcopy([each for each in CASES["deadline"]["items"] if each["kind"] != "Pod"])
    warning = next(each for each in items if each.get("reason") == "FailedMount")
    warning["involvedObject"]["name"] = name
    warning["firstTimestamp"] = f"2026-12-26T{time}Z"
    out = ganger("why", *CASES["deadline"]["ask"], "-f", dump(*items)).out
    assert ("s3-creds" in out, "larger activeDeadlineSeconds" in out) == (is_quoted, not is_quoted), out


def test_why_pod_exits_0_for_bound_pod_but_notes_it_does_not_run(ganger):
    file = dump(*CASES["pull-hangs"]["items"])
    code, out, _ = ganger("why", "pod/train-wcrv4", "-n", "team-a", "-f", file)
    assert (code, out.partition(": ")[0]) == (0, "Pod team-a/train-wcrv4 is Scheduled, but not running")


def write_audit_log(*objects):
    lines = []
    for version, made in enumerate(objects, 1):
        group, resource = made["apiVersion"].rpartition("/")[0], f"{made['kind'].lower()}s"
        made["metadata"]["resourceVersion"] = str(version)
        lines.append(
            {
                "kind": "Event",
                "apiVersion": "audit.k8s.io/v1",
                "auditID": str(version),
                "requestURI": f"/{resource}",
                "requestReceivedTimestamp": "2026-06-01T00:00:00.000000Z",
                "level": "RequestResponse",
                "stage": "ResponseComplete",
                "verb": "create",
                "user": {"username": "admin"},
                "objectRef": {"apiGroup": group, "resource": resource, "namespace": "team"},
                "responseStatus": {"code": 201},
                "responseObject": made,
                "stageTimestamp": "2026-06-01T00:00:00.000000Z",
            }
        )
    Path("audit.log").write_text("\n".join(map(json.dumps, lines)))
    return "audit.log"


@pytest.mark.parametrize(("queue", "words"), [("lab", "Queue lab is closed"), ("other", "not all read")])
def test_audit_log_reports_closed_queue_but_never_a_missing_queue(ganger, queue, words):
    api = "scheduling.volcano.sh/v1beta1"
    closed = {"apiVersion": api, "kind": "Queue", "metadata": {"name": "lab"}, "status": {"state": "Closed"}}
    gang = thing(
        "PodGroup", "train", api=api, spec={"minMember": 1, "queue": queue}, status={"phase": "Pending"}
    )
    gang["metadata"]["uid"] = "gang"
    out = ganger("why", "podgroup/train", "-n", "team", "-f", write_audit_log(closed, gang)).out
    assert words in out
    assert "does not exist" not in out


def test_audit_log_without_pod_status_cannot_tell_whether_job_runs(ganger):
    job = batch_job()
    bound = pod("train-0", job) | {"status": {"phase": "Pending"}}
    code, out, error = ganger("why", "job/train", "-n", "team", "-f", write_audit_log(job, bound))
    assert code == 1, error
    assert "may not have started" in out
    assert "cannot tell whether it is running" in out


def test_dump_without_pods_gives_cannot_tell_instead_of_pod_counts(ganger):
    code, out, _ = ganger("why", "-A", "-f", dump(NODE))
    assert (code, out) == (1, "Cannot tell whether a job is waiting, because no Pod was read.\n")
    code, out, _ = ganger("why", "job/train", "-n", "team", "-f", dump(NODE, batch_job()))
    assert code == 1
    assert re.match("Job team/train may not have started: .*cannot tell whether it has Pods", out)
    assert "0 created" not in out


def test_pulled_event_removes_pulling_event_from_recorded_state(tmp_path):
    items = CASES["pull-hangs"]["items"]
    pulling = next(each for each in items if each.get("reason") == "Pulling")
    pulled = pulling | {"reason": "Pulled", "metadata": pulling["metadata"] | {"name": "pulled"}}
    for events, kept in (([pulling], 1), ([pulling, pulled], 0)):
        with observed(
            tmp_path, added(*(each for each in items if each["kind"] == "Pod"), *events)
        ) as cluster:
            assert len(cluster.state.read_objects.get("Event", {})) == kept


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_rejected_pod_is_to_be_run_again_only_if_it_has_no_replacement(is_replaced):
    job = batch_job()
    rejected, successor = pod("a", job, "Failed"), pod("b", job)
    rejected["status"] |= {"reason": "NodeAffinity", "message": "Pod was rejected: Predicate failed"}
    successor["status"]["phase"] = "Pending"
    told = answer([NODE, job, rejected, *[successor][:is_replaced]], subject(job), forks=10)
    assert told.findings[0].code == "startup.rejected"
    assert ("run the Pods again" in told.would_help[0].change) is not is_replaced
    assert ("replacement Pod" in told.findings[0].text) is is_replaced


def test_failed_pods_are_counted_as_created():
    job = batch_job(parallelism=2)
    told = answer([NODE, job, pod("a", job, "Failed"), pod("b", job, "Failed")], subject(job))
    assert (told.job.created, told.job.failed) == (0, 2)
    assert format_pod_counts(told) == "2 wanted, 2 created, 2 failed, 0 bound, 0 running"
