"""The jobs behind the metrics are those of `why -A`, and only what has changed is checked again."""

import pytest

from ganger.audit.story.story import build_story_page
from ganger.domain.events import ClusterObserved
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.history.excerpt import Excerpt
from ganger.interpreting.gpus.cards import CARD
from ganger.interpreting.observing.observer import Observer
from ganger.why.question import why
from ganger.why.waiting import many_jobs
from ganger.why.waiting.by_cause import JobsByCause
from ganger.why.waiting.overview import unstarted_jobs_overview
from support.objects.build import group, node, pod
from support.objects.job_objects import NODE, TEMPLATE, batch_job, condition, new_job
from support.objects.job_objects import pod as pod_of
from support.questions.asking import REPORTS, named_case, report
from support.questions.creating import CREATED, thing
from support.running.live_cluster import Live
from support.running.observed import added, observed, recorded, refused
from support.running.record_writing import seen

HISTORIES = {
    **{each.name: lambda name=each.name: added(*report(name)) for each in sorted(REPORTS.glob("*/"))},
    **{
        name: lambda name=name: recorded(name)
        for name in ("kueue/preempted", "volcano/preempted", "lws/lacks-gpus", "jobset/no-room-for-one")
    },
}


def _listed(cluster):
    return {each.job.name: each.code for each in unstarted_jobs_overview(cluster, None, None).items}


def _codes(by_cause):
    return {each.ref.name: each.code for each in by_cause.refresh_jobs()}


@pytest.mark.slow(one_in=30, ci_one_in=20)
@pytest.mark.parametrize("name", HISTORIES)
def test_jobs_by_cause_match_why_all_after_each_event(name, tmp_path, sqlite_store):
    live = Live(sqlite_store)
    at_once, later = JobsByCause(live.cluster), JobsByCause(live.cluster)
    with observed(tmp_path, HISTORIES[name]()) as source:
        payloads = [source.event(each + 1).payload for each in range(source.position)]
        live.clock.advance_to(source.state.at)
    for payload in payloads:
        live.cluster.append_observed([payload])
        assert _codes(at_once).keys() == _listed(live.cluster).keys(), payload
    _codes(later)
    live.clock.advance_to(live.clock.now() + 3600 * SECOND)
    assert _codes(at_once) == _codes(later) == _listed(live.cluster)


def _crashed(state):
    train = batch_job(status=condition(state))
    failed = pod_of("train-0", train, "Failed")
    failed["status"]["containerStatuses"] = [{"name": "main", "state": {"terminated": {"exitCode": 1}}}]
    return [NODE, train, failed]


def _in_waves():
    train, one = batch_job(parallelism=3, completions=9), {"requests.cpu": "1"}
    quota = thing("ResourceQuota", "cap", spec={"hard": one}, status={"hard": one, "used": one})
    return [NODE, quota, train, pod_of("train-0", train, "Succeeded"), pod_of("train-1", train)]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    ("objects", "code", "outlook", "gpus"),
    [
        pytest.param(report("fragmented"), "scheduling.resources", "waiting", 4, id="others have the nodes"),
        pytest.param(report("taint"), "scheduling.taints", "stuck", 8, id="not even empty nodes"),
        pytest.param(report("init-waits"), "startup.initRunning", "waiting", 12, id="under way"),
        pytest.param(report("init-image"), "startup.imagePull", "stuck", 12, id="bound Pods"),
        pytest.param(
            report("no-service-account"), "creation.serviceAccountMissing", "stuck", 8, id="no Pods"
        ),
        pytest.param(report("quota-half-created"), "creation.quotaExceeded", "stuck", 12, id="some Pods"),
        pytest.param(
            [node("n"), pod("p", gates=["example.com/a"])], "scheduling.gates", "unknown", 0, id="a gate"
        ),
        pytest.param(report("suspended"), "controller.suspended", "idle", 8, id="suspended"),
        pytest.param(_crashed("Failed"), "startup.crashed", "idle", 0, id="failed at its start"),
        pytest.param(_crashed("Failed")[::2], "startup.crashed", "idle", 0, id="its Pod alone"),
        pytest.param(_crashed("FailureSoon"), "startup.crashed", "stuck", 0, id="is tried again"),
        pytest.param(_in_waves(), "creation.quotaExceeded", "waiting", 0, id="its own Pods end"),
        pytest.param(
            named_case("own-queue-full"), "queue.quotaExceeded", "waiting", 8, id="others have quota"
        ),
        pytest.param(named_case("larger-than-quota"), "queue.quotaExceeded", "stuck", 12, id="too large"),
    ],
)
def test_waiting_job_has_expected_cause_code_outlook_and_gpus(objects, code, outlook, gpus, tmp_path):
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        (job,) = JobsByCause(cluster).refresh_jobs()
    assert (job.code, job.outlook, job.gpus) == (code, outlook, gpus * CARD)


@pytest.mark.parametrize("name", ["kueue/not-admitted-quota", "volcano/gang-lacks-gpus"])
def test_gang_without_pods_or_job_takes_gpu_count_from_its_own_object(name, tmp_path):
    changes = [each for each in recorded(name) if each["object"]["kind"] not in ("Job", "Pod")]
    with observed(tmp_path, changes, listed=True) as cluster:
        assert [each.gpus > 0 for each in JobsByCause(cluster).refresh_jobs()] == [True]


class World:
    """A recorded cluster, and the names of the jobs that were checked for it."""

    def __init__(self, store, monkeypatch):
        self.live, self.observer, self.checked = Live(store), Observer(), []
        self.live.cluster.append_observed([ClusterObserved(source="watch")])
        self.by_cause, findings_of = JobsByCause(self.live.cluster), many_jobs.findings_of
        monkeypatch.setattr(
            many_jobs, "findings_of", lambda case: self.checked.append(case.ref.key) or findings_of(case)
        )

    def after(self, *objects, change="ADDED", seconds=0):
        """The jobs that are checked after a change."""
        self.live.clock.advance_to(self.live.clock.now() + seconds * SECOND)
        for each in objects:
            payloads = self.observer.observe(seen(each, change), self.live.clock.now())
            self.live.cluster.append_observed(list(payloads))
        self.checked.clear()
        self.jobs = {each.ref.key: each for each in self.by_cause.refresh_jobs()}
        return sorted(self.checked)


@pytest.fixture
def world(sqlite_store, monkeypatch):
    return World(sqlite_store, monkeypatch)


def test_only_jobs_affected_by_a_change_are_rechecked(world):
    def waiting(name, namespace):
        return refused(pod(name, gpu=8, namespace=namespace), "0/1 nodes are available")

    running = pod("runs", gpu=4, node="n", namespace="a") | {"status": {"phase": "Running"}}
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "q", "namespace": "a"}}
    every = ["a/one", "a/two", "b/three"]
    assert (
        world.after(node("n", gpu=8), running, *(waiting(*each.split("/")[::-1]) for each in every)) == every
    )
    assert world.after(seconds=59) == []
    assert world.after(group("g", 2, namespace="a")) == ["a/g"]
    assert world.after(group("g", 2, namespace="a"), change="DELETED") == []
    assert sorted(world.jobs) == every
    assert world.after(quota) == ["a/one", "a/two"]
    assert world.after(seconds=1) == ["b/three"]
    assert world.after(node("m", gpu=8)) == every
    assert {each.code for each in world.jobs.values()} == {"scheduling.fits"}


def test_wait_starts_at_creation_or_when_running_job_loses_a_pod(world):
    web = new_job("StatefulSet", "web", replicas=2, template=TEMPLATE)
    pods = pod_of("web-0", web), pod_of("web-1", web)
    world.after(NODE, batch_job(suspend=True), web, *pods)
    assert {name: each.since for name, each in world.jobs.items()} == {"team/train": parse_rfc3339(CREATED)}
    world.after(pods[1], change="DELETED", seconds=1000)
    lost = world.live.clock.now()
    world.after(seconds=1000)
    assert world.jobs["team/web"].since == lost


def test_a_job_whose_age_cannot_be_read_waits_since_it_was_seen(world):
    (train := batch_job())["metadata"]["creationTimestamp"] = "yesterday"
    world.after(NODE, train)
    assert world.jobs["team/train"].since == world.live.clock.now()


def test_wait_start_survives_pod_replacement_but_resets_for_new_job(world):
    def waiting(name, by, day):
        return pod_of(name, by, "Pending", creationTimestamp=f"2026-01-0{day}T00:00:00Z")

    old, new = batch_job(), batch_job()
    new["metadata"]["uid"] = "other"
    world.after(old, first := waiting("a", old, 2))
    since = world.jobs["team/train"].since
    world.after(second := waiting("b", old, 3))
    world.after(first, change="DELETED")
    assert world.jobs["team/train"].since == since
    world.live.cluster.append_observed(list(world.observer.observe(seen(second, "DELETED"), 0)))
    world.after(new, waiting("c", new, 4))
    assert world.jobs["team/train"].since > since


def test_under_ganger_schedule_the_jobs_of_other_schedulers_have_their_causes(world):
    cluster = world.live.cluster
    cluster.append_observed(list(cluster.state.observed.scheduler_change_events(("ganger",))))
    world.after(node("n", gpu=8), refused(pod("huge", gpu=16), "0/1 nodes are available"))
    (job,), (listed,) = world.jobs.values(), unstarted_jobs_overview(cluster, None, None).items
    assert (job.code, job.outlook) == ("scheduling.resources", "stuck")
    assert listed.findings[0].text == why(cluster, POD, "default/huge").findings[0].text
    story = build_story_page(Excerpt(cluster, job.ref))
    assert [each.findings[0].code for each in story.items if each.findings] == [job.code]
