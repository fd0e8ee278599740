"""Where a wait is cut, how often it is examined, and whom its periods name."""

import pytest

import ganger
from ganger.audit.all_periods.pages import PeriodFilter, list_periods
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.periods import examination, waits
from ganger.audit.periods.periods import JobOutline, periods_of_jobs
from ganger.audit.periods.wording import render_life
from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import RejectionFilter, find_rejections
from ganger.audit.story.past_job import PastJob
from ganger.audit.story.story import build_story_page
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.history.change_ranges import ChangeRanges
from ganger.history.excerpt import Excerpt
from ganger.interpreting.findings.finding import Outlook
from ganger.testing.manifests import priority_class
from support.objects.build import group, node, pod
from support.paths import DATA
from support.running.advising import Advising, bound, refused
from support.running.live_cluster import Live

GPU_POLICY = {
    "apiVersion": "kubescheduler.config.k8s.io/v1",
    "kind": "KubeSchedulerConfiguration",
    "ganger": {"policy": "gpu"},
}


def job(name, seconds=100_000, gpu=8, **spec):
    return pod(
        name, gpu=gpu, restartPolicy="Never", annotations={"ganger.dev/run-seconds": str(seconds)}, **spec
    )


def gang(name, size, **spec):
    return group(name, size), *(job(f"{name}-{each}", group=name, **spec) for each in range(size))


def outline(live, subject):
    excerpt = Excerpt(live.cluster, Ref.parse(subject))
    history = excerpt.object_lifetimes[-1]
    changes = ChangeRanges(live.cluster, live.cluster.position)
    return JobOutline(excerpt, history, PastJob(excerpt).job_life(history), changes)


def life_of(live, subject, audience=None):
    live.apply(node("without-gpus", labels={"pool": "none"}))  # the log ends now
    return render_life(periods_of_jobs([outline(live, subject)])[0], audience or Audience())


def causes(life):
    return [each.cause and (each.cause.code, each.cause.outlook) for each in life.periods]


@pytest.fixture
def live(sqlite_store):
    return Live(sqlite_store).apply(*(node(name, gpu=8, labels={"pool": "a"}) for name in ("n1", "n2")))


@pytest.fixture
def examined(monkeypatch):
    """The positions at which `why` was asked, in order."""
    positions = []
    examine = examination.examine
    monkeypatch.setattr(
        examination, "examine", lambda case: positions.append(case.state.position) or examine(case)
    )
    return positions


def test_endless_pod_cuts_a_wait_without_an_attempt(live):
    live.apply(job("long", node="n1"), *gang("g", 2)).wait(600)
    live.apply(pod("notebook", gpu=1, restartPolicy="Always")).wait(600)

    life = life_of(live, "PodGroup/default/g")

    assert causes(life) == [("scheduling.resources", "waiting"), ("scheduling.resources", "stuck")]
    assert [each.rejections for each in life.periods] == [1, 0]
    assert life.periods[0].blockers == ("Pod/default/long",)
    assert "Pod/default/notebook" in life.periods[1].blockers
    assert (life.state, life.waited_seconds, life.ran_seconds) == ("waiting", 1200, 0)


def test_lasting_wait_for_pods_counts_those_that_exist_now(live):
    own_group, first, second, _ = gang("g", 3)
    live.apply(own_group, first).wait(60)
    live.apply(second).wait(60)

    (period,) = life_of(live, "PodGroup/default/g").periods
    story = build_story_page(Excerpt(live.cluster, Ref.parse("PodGroup/default/g")))

    assert period.cause.summary == "it needs 3 Pods, and only 1 exists"
    assert story.items[-1].findings[0].summary == "it needs 3 Pods, and only 2 exist"


def test_repair_just_after_a_rejection_does_not_hide_its_cause(live):
    live.apply(*gang("g", 3))
    live.worker.advance(live.clock, live.clock.now() + SECOND // 2)
    live.apply(node("n3", gpu=8, labels={"pool": "a"})).wait(60)

    assert causes(life_of(live, "PodGroup/default/g")) == [("scheduling.resources", "stuck"), None]


def test_rejection_after_an_endless_pod_has_its_own_outlook(live):
    live.apply(job("long", gpu=4, node="n1"), job("short", 900, gpu=4, node="n1"), *gang("g", 2)).wait(600)
    live.apply(pod("notebook", gpu=1, restartPolicy="Always", node="n2")).wait(600)

    assert [each.cause.outlook for each in explained(live)] == ["waiting", "stuck"]


def explained(live):
    return find_rejections(live.cluster, RejectionFilter(), examiner=WaitExaminer(live.cluster)).items


def test_rejection_soon_after_a_fruitless_examination_cuts_the_wait(live):
    live.apply(job("long", gpu=4, node="n1"), job("short", 606, gpu=4, node="n1"), *gang("g", 2)).wait(600)
    live.apply(pod("sidecar", cpu="1", restartPolicy="Always", node="n2")).wait(3)
    live.apply(pod("notebook", gpu=1, restartPolicy="Always", node="n2")).wait(600)

    life = life_of(live, "PodGroup/default/g")

    assert [(each.cause.outlook, each.rejections) for each in life.periods] == [("waiting", 1), ("stuck", 1)]
    assert [each.cause.outlook for each in explained(live)] == ["waiting", "stuck"]


def test_rejections_of_a_period_have_its_cause_and_are_as_exact_as_it_is(live, monkeypatch):
    monkeypatch.setattr(waits, "MAX_EXAMINATIONS", 2)
    live.apply(*gang("g", 9)).wait(60)
    for number in range(3, 9):
        live.apply(node(f"n{number}", gpu=8, labels={"pool": "a"})).wait(20)

    (period,) = life_of(live, "PodGroup/default/g").periods
    told = [(each.cause.summary, each.cause.exact) for each in explained(live)]

    assert told == [(period.cause.summary, False)] * period.rejections


def test_preemption_in_the_last_second_of_a_wait_has_a_period(live):
    live.apply(priority_class("high", 100))
    high = {"priorityClassName": "high"}
    live.apply(job("victim", node="n1", terminationGracePeriodSeconds=1), job("other", node="n2", **high))
    live.apply(node("n1", gpu=8, labels={"pool": "a"}) | {"spec": {"unschedulable": True}})
    live.apply(job("urgent", **high)).wait(600)
    live.apply(node("n1", gpu=8, labels={"pool": "a"})).wait(60)

    *_, last_wait, run = life_of(live, "Pod/default/urgent").periods

    assert (last_wait.cause.code, last_wait.rejections, run.activity) == (
        "scheduling.preemption",
        1,
        "running",
    )
    assert explained(live)[-1].cause.code == "scheduling.preemption"


def test_spare_pod_has_a_cause_of_its_own(live):
    live.apply(group("g", 2), *gang("g", 3)[1:]).wait(60)

    (run,) = life_of(live, "PodGroup/default/g").periods

    assert (run.activity, run.cause) == ("running", None)
    assert [each.cause.outlook for each in explained(live)] == [None] * run.rejections != []


def test_hold_of_another_gang_names_that_gang(live):
    live.cluster.configure(GPU_POLICY | {"ganger": {"policy": "gpu", "holdAfter": "1m", "holdFactor": 0}})
    live.apply(job("long", 9_000, node="n1"), job("short", 7_200, node="n2")).wait(3_600)
    live.apply(*gang("big", 2)).wait(1_800)
    live.apply(job("small")).wait(2_400)

    life = life_of(live, "Pod/default/small")

    assert [code for code, _ in causes(life)] == ["scheduling.resources", "scheduling.heldForAnother"]
    assert life.periods[1].blockers == ("PodGroup/default/big",)


def test_preemptor_waits_only_for_its_victim_whose_name_a_tenant_does_not_see(live):
    high = {"priorityClassName": "high"}
    live.apply(priority_class("high", 100))
    live.apply(job("victim", node="n1", namespace="other"), job("bystander", node="n2", **high)).wait(60)
    live.apply(job("urgent", **high)).wait(600)

    wait, run = life_of(live, "Pod/default/urgent").periods
    hidden = life_of(live, "Pod/default/urgent", Audience.for_tenant("default"))

    assert (wait.cause.code, run.activity) == ("scheduling.preemption", "running")
    assert wait.blockers == wait.victims == ("Pod/other/victim",)
    assert hidden.periods[0].blockers == hidden.periods[0].victims == ("Pod/(hidden)/(hidden)",)
    assert "victim'" not in repr(hidden)
    assert "other/" not in repr(hidden)


def test_period_story_and_why_name_one_best_rack(live):
    live.apply(*(node(name, gpu=8, labels={"rack": name[0]}) for name in ("a1", "a2", "b1", "b2")))
    live.apply(
        pod("notebook", gpu=1, node="a1", restartPolicy="Always"), job("x", node="b1"), job("y", node="b2")
    )
    in_one_rack = group("g", 2, schedulingConstraints={"topology": [{"key": "rack"}]})
    live.apply(in_one_rack, *gang("g", 2)[1:]).wait(60)

    story = build_story_page(Excerpt(live.cluster, Ref.parse("PodGroup/default/g")))

    said = live.why("PodGroup/default/g").findings[0].summary
    assert story.life.periods[0].cause.summary == story.items[-1].findings[0].summary == said


def test_other_pools_and_passing_jobs_cause_no_examination(live, examined):
    live.apply(*(node(name, gpu=8, labels={"pool": "b"}) for name in ("b", "bb")))
    live.apply(job("long", node="n1"), *gang("g", 2, nodeSelector={"pool": "a"})).wait(60)
    for number in range(5):
        live.apply(node(f"b{number}", gpu=8, labels={"pool": "b"}))
        live.apply(pod(f"notebook-{number}", gpu=1, restartPolicy="Always", nodeSelector={"pool": "b"}))
        live.apply(job(f"passing-{number}", 30, nodeSelector={"pool": "a"})).wait(60)

    (period,) = life_of(live, "PodGroup/default/g").periods

    assert len(examined) == 1
    assert period.blockers == ("Pod/default/long", *(f"Pod/default/passing-{each}" for each in range(5)))


def test_many_turns_bound_the_work_and_the_answer_says_so(live, examined, monkeypatch):
    monkeypatch.setattr(waits, "MAX_EXAMINATIONS", 4)
    live.apply(*gang("g", 3)).wait(60)
    for number in range(60):
        live.apply(node("n1", gpu=8 + number % 2, labels={"pool": "a"})).wait(60)

    life = life_of(live, "PodGroup/default/g")

    assert len(examined) < 20
    assert [each.exact for each in life.periods] == [False]
    assert life.notes == ("So much changed during a wait that ganger examined it only from time to time.",)


def test_many_jobs_are_examined_in_the_order_of_the_log(live, examined):
    live.apply(job("long", node="n1"))
    for name in "gh":
        live.apply(*gang(name, 2)).wait(60)
    live.apply(pod("notebook", gpu=1, restartPolicy="Always")).wait(60)
    live.delete("Pod/default/notebook", grace=0).wait(60)
    subjects = ["PodGroup/default/h", "PodGroup/default/g"]
    alone = [life_of(live, each) for each in subjects]
    examined.clear()

    together = periods_of_jobs([outline(live, each) for each in subjects])

    assert examined == sorted(examined)
    assert [render_life(each, Audience()) for each in together] == alone
    assert [len(each.periods) for each in alone] == [3, 3]


@pytest.mark.parametrize(
    ("file", "name", "victim"),
    [
        ("coscheduling/preempted.jsonl", "podgroup/urgent", "PodGroup/default/batch"),
        ("volcano/preempted.jsonl", "podgroup/urgent", "Job/default/batch"),
        ("kueue/preempted.jsonl.zst", "job/urgent", "Job/default/batch"),
    ],
)
def test_record_names_the_victim_of_another_program_once(file, name, victim):
    with ganger.open(DATA / "recordings/clusters/foreign" / file) as cluster:
        periods = cluster.story(name).life.periods
    assert [job for each in periods for job in each.victims] == [victim]


def test_preemptor_that_starts_late_has_not_overtaken_its_victim(sqlite_store):
    record = Advising(sqlite_store, node("n1", gpu=8), node("n2", gpu=8))

    def create(*objects):
        for each in objects:
            each["metadata"].setdefault("creationTimestamp", rfc3339(record.clock.now()))
            each["metadata"]["uid"] = each["metadata"]["name"]
        record.see(*objects, after_us=0)
        record.see(after_us=60 * SECOND)

    running = {"status": {"phase": "Running"}}
    victim, preemptor = bound(job("g-0", group="g"), "n1") | running, job("u-0", group="u")
    report = {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {"name": "g-0.1", "namespace": "default"},
        "involvedObject": {"kind": "Pod", "namespace": "default", "name": "g-0", "uid": "g-0"},
        "type": "Normal",
        "reason": "Preempted",
        "message": "Preempted by pod u-0 on node n1",
    }
    spare = (refused(job(name, group="g")) for name in ("g-1", "g-2"))
    create(group("g", 2), victim, bound(job("g-3", group="g"), "n2") | running, *spare)
    create(group("u", 1), preemptor, report)
    record.write({"type": "DELETED", "object": each} for each in (victim, job("g-3", group="g")))
    create(bound(job("other"), "n2") | running)
    create(bound(preemptor, "n1") | running)
    create(node("without-gpus"))

    story = build_story_page(Excerpt(record.cluster, Ref.parse("PodGroup/default/g")))

    assert story.stops[-1].preemptor == "PodGroup/default/u"
    assert story.life.periods[-1].blockers == ("Pod/default/other", "PodGroup/default/u")
    assert not [each.text for each in story.items if "later job" in each.text]


def test_room_that_a_scheduler_leaves_unused_cuts_a_wait(sqlite_store):
    holder = bound(job("holder"), "n1") | {"status": {"phase": "Running"}}
    record = Advising(sqlite_store, node("n1", gpu=8), holder)
    record.see(refused(job("p"), "0/1 nodes are available: 1 Insufficient nvidia.com/gpu."))
    record.see(after_us=600 * SECOND)
    record.write([{"type": "DELETED", "object": holder}])
    record.see(node("without-gpus"), after_us=7_200 * SECOND)

    life = build_story_page(Excerpt(record.cluster, Ref.parse("Pod/default/p"))).life

    assert causes(life) == [("scheduling.resources", "waiting"), ("scheduling.fitsNow", "waiting")]
    assert life.periods[1].since == "2026-01-01T00:10:03.000000Z"


def test_time_alone_cuts_the_wait_for_a_scheduler_that_never_answers(sqlite_store):
    record = Advising(sqlite_store, node("n1", gpu=8))
    waiting = job("p", schedulerName="absent")
    waiting["metadata"]["creationTimestamp"] = rfc3339(record.clock.now())
    record.see(waiting, after_us=0)
    record.see(node("without-gpus"), after_us=7_200 * SECOND)

    life = build_story_page(Excerpt(record.cluster, Ref.parse("Pod/default/p"))).life

    assert causes(life) == [("scheduling.noScheduler", "waiting"), ("scheduling.noScheduler", "unknown")]
    assert life.periods[1].since == "2026-01-01T00:05:01.000000Z"


def test_rejection_does_not_count_in_a_period_that_time_alone_begins_after_it(sqlite_store, monkeypatch):
    record = Advising(sqlite_store, node("n1", gpu=8))
    record.see(job("p", group="g"), group("g", 2))
    record.see(refused(job("p", group="g")), after_us=0)
    rejected, examine = record.clock.now(), examination.examine
    record.see(node("without-gpus"), after_us=7_200 * SECOND)

    def with_patience_of_a_minute(case):
        outlook = Outlook.WAITING if case.now - rejected < 60 * SECOND else Outlook.UNKNOWN
        return examine(case)._replace(outlook=outlook, cause_key=outlook, needs_change=False)

    monkeypatch.setattr(examination, "examine", with_patience_of_a_minute)
    first, second = periods_of_jobs([outline(record, "PodGroup/default/g")])[0].periods

    assert [each.position for each in first.rejections] == [second.position]
    assert not second.rejections


def test_cause_from_the_second_of_a_rejection_has_a_period_although_the_job_starts_soon(live):
    live.apply(job("long", node="n1")).wait(10).apply(*gang("g", 2))
    live.worker.advance(live.clock, live.clock.now() + SECOND // 2)
    live.apply(node("n2", gpu=8, labels={"pool": "a"}) | {"spec": {"unschedulable": True}}).wait(4)
    live.apply(node("n3", gpu=8), node("n4", gpu=8)).wait(60)

    assert causes(life_of(live, "PodGroup/default/g")) == [
        ("scheduling.resources", "waiting"),
        ("scheduling.cordons", "stuck"),
        None,
    ]


def listed(live):
    page = list_periods(SharedPeriodList(live.cluster, is_complete=True), PeriodFilter()).page
    return [
        (each.position, each.time, each.state, each.period and each.period.activity) for each in page.items
    ]


def test_ending_stays_in_the_list_if_the_gang_gets_a_second_round(live):
    live.apply(*gang("g", 1, seconds=60)).wait(600)
    sent = listed(live)
    live.apply(job("again", 60, group="g")).wait(600)

    whole = listed(live)

    assert whole[:2] == sent
    assert [each[2:] for each in whole] == [("running", "running"), ("succeeded", None)] * 2


def test_a_teardown_stays_in_the_periods_but_counts_in_no_total(live):
    live.apply(*gang("g", 1)).wait(600)
    live.delete("Pod/default/g-0", grace=0).wait(60)
    sent = listed(live)
    live.delete("PodGroup/default/g").wait(60)

    story = build_story_page(Excerpt(live.cluster, Ref.parse("PodGroup/default/g")))

    assert listed(live)[:-1] == sent
    assert [each.activity for each in story.life.periods] == ["running", "waiting"]
    assert (story.life.waited_seconds, story.life.teardown_seconds, story.life.ran_seconds) == (0, 60, 600)
    end = list_periods(SharedPeriodList(live.cluster, is_complete=True), PeriodFilter()).page.items[-1]
    assert end.teardown_since == story.life.periods[-1].since
    assert story.summary == (
        "was deleted.\nIt started at once, and ran for 10m. "
        "It ended 1m after it lost its Pods, which is no wait"
    )
    assert story.items[-2].text.endswith(
        "did not run for 1m before its end, which is no wait. Cause at the time: it has no Pods left"
    )
    assert story.items[-2].kinds[-1] == "teardown"


def test_prompt_start_is_not_examined(sqlite_store, examined):
    record = Advising(sqlite_store, node("n1", gpu=8))
    waiting = job("p")
    waiting["metadata"]["creationTimestamp"] = rfc3339(record.clock.now())
    record.see(waiting, after_us=0)
    record.see(bound(waiting, "n1") | {"status": {"phase": "Running"}}, after_us=2 * SECOND)

    (found,) = periods_of_jobs([outline(record, "Pod/default/p")])

    assert [each.activity for each in found.periods] == ["waiting", "running"]
    assert not examined
