"""Findings about placement and queues, when a job has started, and agreement with the scheduler."""

import json
import re
from copy import deepcopy

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.why.answer.headline import describe_job_state, secondary_findings
from ganger.why.question import why_job
from support.objects.build import node, pod
from support.paths import DATA, REPO
from support.questions.asking import answer, codes, report
from support.questions.findings_text import findings_text
from support.running.observed import added, observed, refused

EXAMPLES = REPO / "examples" / "clusters"
GANGS = DATA / "saved_clusters" / "gangs"
LLM, TRAIN = "PodGroup/default/llm", "Job/default/train"


def objects(name, folder=EXAMPLES):
    return json.loads((folder / f"{name}.json").read_text())["items"]


def of_kind(found, *kinds):
    return [each for each in found if each["kind"] in kinds]


def finding(told, code):
    [found] = [each for each in told.findings if each.code == code]
    return found


def test_bound_gang_in_image_pull_backoff_has_not_started():
    found = of_kind(objects("native"), "Node", "Pod", "PodGroup")
    for number, member in enumerate(of_kind(found, "Pod"), 1):
        member["spec"]["nodeName"] = f"n{number}"
        name, waiting = member["spec"]["containers"][0]["name"], {"waiting": {"reason": "ImagePullBackOff"}}
        member["status"] = {
            "phase": "Pending",
            "containerStatuses": [{"name": name, "image": "a:1", "state": waiting}],
        }
    told = answer(found, LLM)
    assert (told.verdict, told.started) == (VerdictKind.SCHEDULED, False)
    assert codes(told)[0] == ("startup.imagePull", "blocks")
    assert told.note.startswith("3 members bound; ")
    assert "running" not in told.note


def test_gang_fits_now_if_node_was_added_after_scheduler_refused_it():
    found = objects("native")
    late = node("n4", gpu=4, cpu=8)
    late["metadata"] |= {"uid": "n4", "creationTimestamp": "2026-12-17T07:48:00Z"}
    late["status"] = deepcopy(of_kind(found, "Node")[0]["status"])
    told = answer([*found, late], LLM)
    assert codes(told)[0] == ("scheduling.fitsNow", "waits")
    assert (told.agrees, told.cause) == (True, None)


def test_unadmitted_volcano_gang_without_room_is_blocked_by_resources():
    told = answer(objects("volcano"), TRAIN, forks=200)
    assert codes(told)[:2] == [("scheduling.room", "blocks"), ("queue.notAdmitted", "waits")]
    assert (told.cause.kind, told.agrees) == ("resources", True)
    tested = [each.change for each in told.would_help if each.proved]
    assert (tested[0], tested[-1]) == (
        "lower minAvailable of Job train from 3 to 2, if it can run with 2",
        "add a node like n1",
    )


def test_the_minimums_of_tasks_lapse_with_a_lower_min_available():
    found = [each for each in objects("volcano") if each["kind"] != "Event"]
    of_kind(found, "PodGroup")[0]["status"]["phase"] = "Inqueue"
    tested = [each.change for each in answer(found, TRAIN, forks=200).would_help if each.proved]
    assert tested[0].startswith("lower minAvailable of Job train from 3 to 2")


def test_short_quota_and_short_room_are_both_reported_quota_first():
    told = answer([each for each in objects("kueue") if each["metadata"]["name"] != "n2"], TRAIN, forks=200)
    assert codes(told)[:2] == [("queue.quotaExceeded", "blocks"), ("scheduling.room", "wouldBlock")]
    assert told.agrees is None
    remains = {each.kind: each.remains for each in told.would_help if not each.proved}
    assert re.search("3 Pods with 2 nvidia.com/gpu.*accelerator=h100.* only 2 .*empty", remains["raiseQuota"])
    assert remains["addNodes"] == "it needs 6 nvidia.com/gpu, and ClusterQueue research allows 4"


def test_quota_remedy_is_offered_for_each_of_two_flavors():
    found = of_kind(objects("kueue"), "Node", "Job", "Workload")
    for condition in of_kind(found, "Workload")[0]["status"]["conditions"]:
        condition["message"] += ", " + condition["message"].partition(": ")[2].replace("h100", "a100")
    told = answer(found, TRAIN)
    assert re.findall(r"in flavor (\w+)", told.findings[0].text) == ["h100", "a100"]
    assert [each.change for each in told.would_help] == [
        f"raise the quota for nvidia.com/gpu in flavor {flavor} by 2" for flavor in ("h100", "a100")
    ]


def test_suspended_job_without_queue_objects_is_gated_but_has_room():
    told = answer(of_kind(objects("kueue"), "Job", "Node"), TRAIN)
    assert (told.object.subject, told.verdict, told.started) == (TRAIN, VerdictKind.GATED, False)
    assert told.findings[0].status in ("blocks", "waits")
    room = finding(told, "scheduling.room")
    assert (room.status, "3 Pods" in room.summary) == ("cleared", True)


@pytest.mark.parametrize(("name", "summary"), [("half", "2 of its 4 Pods"), ("none", "its 2 Pods")])
def test_resource_quota_blocks_pod_creation_although_nodes_have_room(name, summary):
    told = answer(objects("job-over-resource-quota", GANGS), f"Job/team/{name}")
    main = told.findings[0]
    assert (told.started, main.standing) == (False, "is waiting")
    assert main.summary.endswith("has 0 free")
    assert f"{summary} cannot be created" in main.clauses
    room = finding(told, "scheduling.room")
    assert (room.status, "2 Pods" in room.summary) == ("cleared", True)


def test_lack_of_room_behind_resource_quota_is_marked_would_block():
    found = of_kind(objects("job-over-resource-quota", GANGS), "Job", "ResourceQuota")
    room = finding(answer([*found, node("small", cpu=1)], "Job/team/none"), "scheduling.room")
    assert room.status == "wouldBlock"
    assert re.search("2 nodes with 1 cpu.* only 1", room.summary)


def test_a_required_topology_is_judged_without_the_queues():
    told = answer(objects("kueue-topology", GANGS), TRAIN)
    assert codes(told)[0] == ("scheduling.room", "blocks")
    assert re.search("3 nodes with 1 nvidia.com/gpu in one rack.* r0.* 2$", told.findings[0].summary)
    assert told.outlook == "stuck"


def test_finished_workload_is_reported_as_finished_not_waiting():
    told = answer(objects("kueue-finished", GANGS), TRAIN)
    assert describe_job_state(told) == "has finished"
    assert "finished at 2026-12-17T07:10:00Z" in told.findings[0].text
    assert (told.quorum, told.waiting_since) == (None, None)


@pytest.mark.parametrize("has_job", [False, True])
def test_multikueue_workload_refers_user_to_its_worker_cluster(has_job):
    [job] = of_kind(objects("kueue"), "Job")
    job["metadata"]["uid"] = "job-train"
    job["spec"] |= {"suspend": False, "managedBy": "kueue.x-k8s.io/multikueue"}
    job["status"] = {}
    told = answer(objects("kueue-multikueue", GANGS) + [job] * has_job, TRAIN)
    assert told.findings[0].code == "queue.sentElsewhere"
    assert "worker-1" in told.findings[0].summary
    assert (told.started, told.quorum, told.waiting_since) == (None, None, None)


def test_kueue_pod_group_from_annotation_reports_too_few_pods_once():
    told = answer(objects("kueue-group-annotation", GANGS), "Pod/default/train-0")
    assert "2 of its 3 Pods" in told.findings[0].summary
    assert finding(told, "scheduling.minimum") not in [each for _, each in secondary_findings(told)]


def test_unsupported_topology_request_gives_cannot_tell_and_is_named():
    found, unread = objects("kueue-topology", GANGS), "spec.podSets.topologyRequest"
    [pods] = of_kind(found, "Workload")[0]["spec"]["podSets"]
    pods["topologyRequest"] = {"podSetSliceRequiredTopology": "example.com/rack", "podSetSliceSize": 3}
    told = answer(found, TRAIN, forks=50)
    assert finding(told, "scheduling.room").status == "unknown"
    assert "cannot tell" in findings_text(told)
    assert (told.not_judged[0], told.agrees, told.proof) == (unread, None, None)
    assert [each.kind for each in told.would_help] == ["nextStep"]


@pytest.mark.parametrize(
    ("reason", "agrees", "not_judged"),
    [
        pytest.param("1 Insufficient nvidia.com/gpu", True, (), id="the same cause"),
        pytest.param("1 Insufficient memory", False, (), id="another resource"),
        pytest.param("1 node(s) had untolerated taint(s)", False, (), id="another filter"),
        pytest.param("1 NodeUnfitPod", None, ("plugin",), id="an extender"),
    ],
)
def test_why_agrees_with_scheduler_message_only_for_same_cause(reason, agrees, not_judged):
    waiting = refused(pod("a", gpu=2), f"0/1 nodes are available: {reason}.")
    told = answer([node("n1", gpu=1), waiting], "Pod/default/a")
    assert (told.agrees, told.not_judged) == (agrees, not_judged)


def test_finding_for_non_gang_job_counts_all_its_unfitting_pods():
    summary = answer(report("taint"), "Job/team-bi/tune").findings[0].summary
    assert re.search("2 Pods with 4 nvidia.com/gpu.* taint reserved", summary)


def test_a_job_that_was_not_read_has_started_if_all_its_pods_run():
    told = answer(of_kind(report("healthy-old-quota-event"), "Node", "Pod"), "PyTorchJob/team-db/tune")
    assert told.started
    assert {status for _, status in codes(told)} == {"unknown"}


def test_deleted_job_lists_cause_of_its_wait_before_its_deletion(tmp_path):
    found = report("fragmented")
    own = [each for each in of_kind(found, "Job", "Pod") if each["metadata"]["name"].startswith("tune")]
    gone = [{**change, "type": "DELETED"} for change in added(*sorted(own, key=lambda each: each["kind"]))]
    with observed(tmp_path, [*added(*found), *gone]) as cluster:
        told = why_job(cluster, Ref("Job", "team-cb", "tune"))
    assert [code for code, _ in codes(told)] == ["scheduling.resources", "controller.deleted"]
    assert (told.verdict, told.started) == (VerdictKind.DELETED, False)
