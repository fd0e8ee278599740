"""Where a wait begins and ends, and at which moment it is examined."""

import pytest

import ganger
from ganger.audit.periods import examination as asking
from ganger.audit.rejection_causes.wait_progress import WaitProgress
from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import RejectionFilter, find_rejections
from ganger.audit.story.story import build_story_page
from ganger.domain.events import KindListed
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.history.excerpt import Excerpt
from ganger.testing.manifests import composite, group_with_pods
from support.objects.build import group, node, pod
from support.paths import DATA
from support.running.advising import Advising, bound, refused
from support.running.live_cluster import Live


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
    ask = asking.cause_and_outlook
    monkeypatch.setattr(asking, "cause_and_outlook", lambda case: asked.append(case) or ask(case))
    progress = WaitProgress()

    items = explained(record.cluster, progress=progress)

    assert len(asked) == 2  # at the Pod's creation, and at its first rejection
    assert [each.cause for each in items] == [items[0].cause] * 3
    assert explained(record.cluster, progress=progress) == items
    assert len(asked) == 2


def test_loss_of_a_node_begins_a_new_wait_although_the_words_stay(sqlite_store):
    large = node("large", cpu="16")
    rival = bound(pod("rival", cpu="16", restartPolicy="Never"), "large") | {"status": {"phase": "Running"}}
    record = Advising(sqlite_store, node("small", cpu="4"), large, rival, pod("big", cpu="9"))
    record.see(refused(pod("big", cpu="9"), lacks_cpu(2)))
    record.clock.advance_to(record.clock.now() + 30 * SECOND)
    record.write([{"type": "DELETED", "object": each} for each in (rival, large)])
    record.see(refused(pod("big", cpu="9"), lacks_cpu(1)), after_us=60 * SECOND)

    causes = [each.cause for each in explained(record.cluster)]

    assert [each.outlook for each in causes] == ["waiting", "stuck"]
    story = build_story_page(Excerpt(record.cluster, Ref.parse("Pod/default/big")))
    assert [each.type for each in story.items].count("VerdictObserved") == 2
    assert [each.cause.position for each in story.life.periods] == [each.position for each in causes]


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


@pytest.fixture
def examined(monkeypatch):
    """The positions at which `why` was asked, in order."""
    positions = []
    examine = asking.examine
    monkeypatch.setattr(
        asking, "examine", lambda case: positions.append(case.state.position) or examine(case)
    )
    return positions


def reject_worker(record, number, cpu="9"):
    worker = owned_by("sweep", pod(f"sweep-{number}", cpu=cpu, nodeSelector={"pool": "a"}))
    record.see(worker)
    record.see(refused(worker))
    return worker


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        pytest.param(node("n2", labels={"pool": "b"}), 0, id="another pool"),
        pytest.param(node("n1", labels={"pool": "a", "checked": "yes"}), 0, id="an unnamed label"),
        pytest.param(node("n2", labels={"pool": "a"}), 1, id="its pool"),
        pytest.param(node("n1", labels={"pool": "b"}), 1, id="its label"),
    ],
)
def test_only_a_change_that_concerns_the_job_is_examined(sqlite_store, examined, change, expected):
    record = Advising(sqlite_store, node("n1", labels={"pool": "a"}))
    for number in (0, 1):
        reject_worker(record, number)
    record.see(change, after_us=10 * SECOND)
    changed = record.cluster.position
    record.see(node("elsewhere", labels={"pool": "c"}), after_us=10 * SECOND)
    explained(record.cluster)
    assert changed not in examined  # it cannot change the cause of an earlier rejection
    reject_worker(record, 2)

    first, second, _ = explained(record.cluster)

    assert first.cause == second.cause
    assert examined.count(changed) == expected


def test_nominations_and_events_between_rejections_leave_the_cause_as_it_is():
    file = DATA / "recordings/clusters/foreign/coscheduling/gang-lacks-gpus.jsonl.zst"
    with ganger.open(file) as cluster:
        items = cluster.rejections(explain=True).items
    assert len(items) > 20
    assert len({each.cause for each in items}) == 1


def test_newest_rejection_is_examined_first(sqlite_store, examined):
    record = Advising(sqlite_store, node("n1"))
    for name in "abc":
        record.see(refused(pod(name, cpu="9")))
    created = record.cluster.log.history("Pod/default/c", limit=1)
    newest = next(created).position

    items = explained(record.cluster, deadline=3600, unwanted=lambda: any(each < newest for each in examined))

    assert [bool(each.cause) for each in items] == [False, False, True]


def test_deadline_ends_a_long_wait_and_the_next_request_goes_on(sqlite_store, examined):
    record = Advising(sqlite_store)
    for number in range(3):
        record.see(node(f"n{number}", labels={"pool": "a"}))
        reject_worker(record, number)
    record.see(node("elsewhere", labels={"pool": "c"}), after_us=60 * SECOND)
    progress = WaitProgress()

    late = explained(record.cluster, deadline=3600, progress=progress, unwanted=lambda: len(examined) == 2)
    whole = explained(record.cluster, deadline=3600, progress=progress)

    assert [each.cause for each in late] == [None] * 3
    assert len(examined) == len(set(examined))
    assert whole == explained(record.cluster)


def test_story_finds_a_cause_that_only_an_operation_shows(sqlite_store):
    rival = bound(pod("rival", cpu="8", restartPolicy="Never"), "n1") | {"status": {"phase": "Running"}}
    record = Advising(sqlite_store, node("n1", cpu="16"), rival, pod("big", cpu="9"))
    record.see(refused(pod("big", cpu="9"), lacks_cpu(1, 1)))
    record.see(node("n1", cpu="8"))
    record.see(refused(pod("big", cpu="9"), lacks_cpu(1, 2)), after_us=60 * SECOND)

    story = build_story_page(Excerpt(record.cluster, Ref.parse("Pod/default/big")))

    assert [each.type for each in story.items].count("VerdictObserved") == 2


def test_story_does_not_return_to_a_cause_that_has_passed(sqlite_store):
    waiting = pod("big", cpu="9")
    record = Advising(sqlite_store, node("n1", cpu="16"), waiting)
    for others in (1, 2):
        record.see(refused(waiting, lacks_cpu(1, others)), after_us=10 * SECOND)
    record.see(bound(pod("rival", cpu="8", restartPolicy="Never"), "n1") | {"status": {"phase": "Running"}})
    for others in (0, 1):
        record.see(refused(waiting, lacks_cpu(1, others)), after_us=10 * SECOND)

    story = build_story_page(Excerpt(record.cluster, Ref.parse("Pod/default/big")))

    assert [each.count for each in story.items if each.type == "VerdictObserved"] == [2, 2]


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


def test_pod_of_a_cron_job_has_the_cause_of_its_job(sqlite_store):
    record = Advising(sqlite_store, node("n1"))
    worker = pod("nightly-1-abcde", cpu="9")
    job = {"apiVersion": "batch/v1", "kind": "Job", "spec": {"template": {"spec": worker["spec"]}}}
    owner = {"apiVersion": "batch/v1", "kind": "CronJob", "name": "nightly", "uid": "c", "controller": True}
    job["metadata"] = {
        "name": "nightly-1",
        "namespace": "default",
        "uid": "nightly-1",
        "ownerReferences": [owner],
    }
    record.see(job, owned_by("nightly-1", refused(worker)))

    (item,) = explained(record.cluster)

    assert (item.cause.object, item.cause.job) == ("Job/default/nightly-1", "CronJob/default/nightly")


def test_pod_without_a_group_has_the_cause_of_its_job():
    with ganger.open(DATA / "recordings/clusters/foreign/jobset/no-room-for-one.jsonl") as cluster:
        (item,) = cluster.rejections(explain=True).items
    assert item.cause_text.startswith("JobSet train: its role workers needs capacity for 3 Pods")


def test_refusal_by_a_queue_has_a_period_although_the_job_starts_soon():
    with ganger.open(DATA / "recordings/clusters/foreign/kueue/preempted.jsonl.zst") as cluster:
        items = cluster.rejections(explain=True, stage="queue").items
        assert items
        for item in items:
            periods = cluster.story(item.cause.job).life.periods
            *_, period = (each for each in periods if each.position <= item.position)
            assert (item.cause.code, item.cause.summary) == (period.cause.code, period.cause.summary)
            assert item.cause.code in ("queue.preempts", "queue.quotaExceeded")


def test_cause_names_the_node_that_cannot_be_used(sqlite_store):
    members = [pod(name, cpu="8", group="g") for name in "ab"]
    record = Advising(sqlite_store, node("n1"), node("n2", unschedulable=True), group("g", 2), *members)
    record.see(*map(refused, members))
    assert "n2 is cordoned" in explained(record.cluster)[0].cause.summary


def test_failed_check_is_named_and_spares_the_list(sqlite_store, monkeypatch):
    record = Advising(sqlite_store, node("n1"), refused(pod("big", cpu="9")))
    monkeypatch.setattr("ganger.counterfactuals.search_budget.SURVIVED_ERRORS", (Exception,))
    monkeypatch.setattr(asking, "cause_and_outlook", lambda _: 1 / 0)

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


def test_a_change_of_the_pods_of_a_tree_gives_its_next_rejection_another_cause(sqlite_store):
    live = Live(sqlite_store)
    live.apply(node("n1", cpu="4"), pod("rival", cpu="4", nodeName="n1", restartPolicy="Never"))
    children = *group_with_pods("a", 1, [1], parent="root"), *group_with_pods("b", 1, [9], parent="root")
    live.apply(composite("root", 2), *children).wait(60)
    live.delete("Pod/default/b-0").apply(pod("b-1", cpu="1", group="b")).wait(600)

    first, *_, last = explained(live.cluster)

    assert (first.cause.outlook, last.cause.outlook) == ("stuck", "waiting")
