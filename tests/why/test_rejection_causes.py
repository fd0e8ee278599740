"""Where a wait begins and ends, and at which moment it is examined."""

import pytest

import ganger
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.log.events import KindListed
from ganger.history.excerpt import Excerpt
from ganger.history.rejections import RejectionFilter, find_rejections
from ganger.why.rejection_causes import examination
from ganger.why.rejection_causes.waits import WaitExaminer
from ganger.why.story.story import build_story_page
from support.objects.build import group, node, pod
from support.paths import DATA
from support.running.advising import Advising, bound, refused


def explained(cluster, **options):
    return find_rejections(cluster, RejectionFilter(), examiner=WaitExaminer(cluster, **options)).items


def lacks_cpu(nodes, of_other_pools=0):
    others = f", {of_other_pools} node(s) had untolerated taint(s)" if of_other_pools else ""
    return f"0/{nodes + of_other_pools} nodes are available: {nodes} Insufficient cpu{others}."


def test_repeats_and_later_readers_need_no_further_question(sqlite_store, monkeypatch):
    record = Advising(sqlite_store, node("n1"), pod("big", cpu="9"))
    for others in (1, 2, 3):
        record.see(refused(pod("big", cpu="9"), lacks_cpu(1, others)))
    asked = []
    findings_of = examination.findings_of
    monkeypatch.setattr(examination, "findings_of", lambda case: asked.append(case) or findings_of(case))
    cache = examination.ExaminationCache()

    items = explained(record.cluster, cache=cache)

    assert [each.cause.position for each in items] == [items[0].position] * 3
    assert explained(record.cluster, cache=cache) == items
    assert len(asked) == 1


def test_loss_of_a_node_begins_a_new_wait_although_the_words_stay(sqlite_store):
    large = node("large", cpu="16")
    rival = bound(pod("rival", cpu="16", restartPolicy="Never"), "large") | {"status": {"phase": "Running"}}
    record = Advising(sqlite_store, node("small", cpu="4"), large, rival, pod("big", cpu="9"))
    record.see(refused(pod("big", cpu="9"), lacks_cpu(2)))
    record.write([{"type": "DELETED", "object": each} for each in (rival, large)])
    record.see(refused(pod("big", cpu="9"), lacks_cpu(1)), after_us=60 * SECOND)

    causes = [each.cause for each in explained(record.cluster)]

    assert [each.outlook for each in causes] == ["waiting", "stuck"]
    story = build_story_page(Excerpt(record.cluster, Ref.parse("Pod/default/big")))
    waits = [each.position for each in story.items if each.type == "VerdictObserved"]
    assert waits == [each.position for each in causes]


def test_rejection_in_a_first_list_is_examined_after_all_lists(sqlite_store):
    record = Advising(sqlite_store, node("n1", cpu="4"), refused(pod("a", cpu="4")))
    record.see(bound(pod("z", cpu="4"), "n1"), after_us=20 * SECOND)
    record.writer.write((), {}, [KindListed(kind="Event", namespace="")])
    end_of_lists = record.cluster.position
    record.see(node("n2", cpu="4"))

    (item,) = explained(record.cluster)

    assert (item.cause.position, item.cause.code) == (end_of_lists, "scheduling.resources")


def owned_by(name, manifest):
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name, "controller": True}
    manifest["metadata"] |= {"ownerReferences": [owner], "uid": f"{name}-{manifest['metadata']['name']}"}
    return manifest


def test_reused_name_counts_for_each_of_its_jobs(sqlite_store):
    record = Advising(sqlite_store, node("n1"))
    for day in ("monday", "tuesday"):
        worker = owned_by(day, refused(pod("worker", cpu="9")))
        record.see(worker)
        record.write([{"type": "DELETED", "object": worker}])

    counts = find_rejections(
        record.cluster, RejectionFilter(), by="job", examiner=WaitExaminer(record.cluster)
    )

    assert [each.name for each in counts.items] == ["Job/default/monday", "Job/default/tuesday"]


def test_pod_without_a_group_has_the_cause_of_its_job():
    with ganger.open(DATA / "recordings/clusters/foreign/jobset/no-room-for-one.jsonl") as cluster:
        (item,) = cluster.rejections(explain=True).items
    assert item.cause_text.startswith("JobSet train: its role workers needs room for 3 Pods")


def test_detail_names_the_node_that_cannot_be_used(sqlite_store):
    members = [pod(name, cpu="8", group="g") for name in "ab"]
    record = Advising(sqlite_store, node("n1"), node("n2", unschedulable=True), group("g", 2), *members)
    record.see(*map(refused, members))
    assert explained(record.cluster)[0].cause.detail == "n2 is cordoned"


def test_failed_check_is_named_and_spares_the_list(sqlite_store, monkeypatch):
    record = Advising(sqlite_store, node("n1"), refused(pod("big", cpu="9")))
    monkeypatch.setattr("ganger.why.counterfactuals.search_budget.SURVIVED_ERRORS", (Exception,))
    monkeypatch.setattr(examination, "findings_of", lambda _: 1 / 0)

    (item,) = explained(record.cluster)

    assert item.cause.summary == "ganger's check failed with ZeroDivisionError"
    assert item.cause.outlook == "unknown"


VOLCANO = "1/3 tasks in gang unschedulable: pod group is not ready, 3 Pending, 3 minAvailable; Pending: "


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        ("minCount (3) cannot be satisfied: 2 scheduled, 0 remaining", (2, None, 3)),
        ("Resources were found for 2 pods while 3 are required for gang scheduling.", (2, None, 3)),
        (f"{VOLCANO}1 Unschedulable, 2 Schedulable. Origin reason is", (2, 3, 3)),
        (f"{VOLCANO}3 Unschedulable", (0, 3, 3)),
        (lacks_cpu(1), (None, None, None)),
    ],
)
def test_fit_is_what_the_scheduler_says(sqlite_store, message, expected):
    record = Advising(sqlite_store, node("n1"), group("g", 3), refused(pod("a", group="g"), message))
    (item,) = find_rejections(record.cluster, RejectionFilter()).items
    assert (item.fitted, item.members, item.minimum) == expected
