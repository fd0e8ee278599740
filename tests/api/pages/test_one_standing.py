"""A gang stands the same in its story, `why`, `why -A`, `get`, the report and on its page."""

import pytest

from ganger.audit.story.job_in_time import gang_timeline_of
from ganger.audit.story.story import build_story_page
from ganger.domain.kube.kinds import POD, POD_GROUP
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.history.excerpt import Excerpt
from ganger.history.timeline import window_from_log_start_to_now
from ganger.interpreting.job_life import JobState
from ganger.interpreting.workloads.jobs.pods_of_jobs import expand_job
from ganger.report.projection import build_projection
from ganger.testing.manifests import priority_class
from ganger.worker.cycle_worker import Worker
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.running.api_world import GANGER_V1, GROUPS, PODS

GANG = Ref("PodGroup", "default", "g")
PAGE = "/ui/namespaces/default/podgroups/g?check=all"
LIST = "/ui/podgroups?state={}"
TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"
TEN_MINUTES = {"ganger.dev/run-seconds": "600"}


def member(name, **spec):
    return pod(name, cpu="1", group="g", restartPolicy="Never", annotations=TEN_MINUTES, **spec)


def wait(api, seconds):
    Worker(api.served.requests.cluster).advance(api.clock, api.clock.now() + seconds * SECOND)


def apply(api, *manifests, seconds=60):
    api.served.requests.cluster.apply(manifests)
    wait(api, seconds)


def delete(api, kind, *names):
    api.served.requests.cluster.delete([(kind, f"default/{name}") for name in names], grace=0)
    wait(api, 60)


def status_in_table(api):
    table = api.get(GROUPS, accept=TABLE)
    names = [each["name"] for each in table["columnDefinitions"]]
    return table["rows"][0]["cells"][names.index("Status")]


def has_spare_pod(api):
    apply(api, member("c"), seconds=3600)


def succeeds(api):
    wait(api, 3600)


def succeeds_and_loses_its_pods(api):
    succeeds(api)
    delete(api, POD, "a", "b")


def succeeds_and_gets_a_late_pod(api):
    succeeds(api)
    delete(api, POD, "a")
    apply(api, member("c"))


def succeeds_and_has_only_a_late_pod(api):
    succeeds_and_loses_its_pods(api)
    apply(api, member("c"))


def loses_a_pod_before_the_other_succeeds(api):
    delete(api, POD, "a")
    succeeds(api)


def loses_its_pods(api):
    delete(api, POD, "a", "b")


@pytest.mark.parametrize(
    ("happens", "state"),
    [
        (has_spare_pod, "succeeded"),
        (loses_its_pods, "waiting"),
        (loses_a_pod_before_the_other_succeeds, "waiting"),
        (succeeds, "succeeded"),
        (succeeds_and_loses_its_pods, "succeeded"),
        (succeeds_and_gets_a_late_pod, "succeeded"),
        (succeeds_and_has_only_a_late_pod, "succeeded"),
    ],
)
def test_every_answer_has_the_state_of_the_life(api, happens, state):
    cluster = api.served.requests.cluster
    apply(api, node("n", cpu="2"), group("g", 2), member("a"), member("b"))
    happens(api)
    waits = state == "waiting"
    assert build_story_page(Excerpt(cluster, GANG)).life.state == state
    why = api.get(f"{GANGER_V1}/namespaces/default/podgroups/g/why")
    assert why["started"] is not waits
    assert status_in_table(api) == why["verdict"] == ("Gated" if waits else "Scheduled")
    in_list = "waiting" if waits else "finished"
    listed = api.client.get(LIST.format(in_list)).raise_for_status()
    assert "default/g" in Page(listed.text).text
    assert waits or "gated" not in Page(listed.text).text
    assert len(api.get(f"{GANGER_V1}/why")["items"]) == waits
    text = Page(api.client.get(PAGE).raise_for_status().text).text
    assert ("cannot start" in text) is waits
    assert waits or "waiting, since" not in text
    (row,) = build_projection(cluster).jobs
    assert row.state == state
    assert row.stage is (JobState.SCHEDULING if waits else JobState.ENDED)


def test_the_table_calls_only_a_gang_with_its_minimum_scheduled(api):
    def end(name, phase):
        body = api.get(f"{PODS}/{name}") | {"status": {"phase": phase}}
        api.client.put(f"{PODS}/{name}/status", json=body).raise_for_status()
        return status_in_table(api)

    apply(api, node("n", cpu="3"), group("g", 2), *map(member, "abc"))
    assert end("a", "Succeeded") == "Scheduled"
    api.served.requests.cluster.delete([(POD, "default/b")])
    assert status_in_table(api) == "Scheduled"
    api.served.requests.cluster.delete([(POD, "default/c")])
    assert status_in_table(api) == "PartlyScheduled"
    wait(api, 60)
    assert status_in_table(api) == "Gated"
    apply(api, member("d", nodeName="n"))
    assert end("d", "Failed") == "Failed"


def test_the_page_of_a_gang_has_nothing_of_another_gang_with_its_name(api):
    cluster = api.served.requests.cluster
    apply(api, node("n", cpu="1"), pod("holder", cpu="1"))
    apply(api, group("g", 1), member("a"), seconds=3600)
    first = cluster.position
    delete(api, POD, "a")
    delete(api, POD_GROUP, "g")
    second = cluster.position
    apply(api, group("g", 1), member("a"), seconds=240)
    delete(api, POD, "holder")
    assert "It started" not in api.client.get(f"{PAGE}&at={first}").raise_for_status().text
    assert "after a wait of 4m" in Page(api.client.get(PAGE).raise_for_status().text).text
    attempts = api.get(f"{GANGER_V1}/timeline?object=PodGroup/default/g")["attempts"]
    assert min(each["position"] for each in attempts) > second


def test_a_simulated_job_ends_with_its_pods_and_group_and_leaves_its_stops_behind(api):
    def story():
        return build_story_page(Excerpt(api.served.cluster, Ref("Job", "default", "big")))

    template = {"spec": pod("x", cpu="1", restartPolicy="Never")["spec"]}
    spec = {"parallelism": 2, "scheduling": {"schedulingPolicy": {"gang": {}}}, "template": template}
    metadata = {"name": "big", "namespace": "default"}
    job = expand_job({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec})
    objects = [*job.objects, *job.pods]
    (gang,) = (each["metadata"]["name"] for each in objects if each["kind"] == "PodGroup")
    apply(api, node("n", cpu="2"), priority_class("high", 9), *objects)
    apply(api, pod("urgent", cpu="2", priorityClassName="high"), seconds=3600)
    delete(api, POD_GROUP, gang)
    wait(api, 86400)
    apply(api, node("elsewhere", cpu="0"))
    first = story()
    assert (first.life.state, first.life.waited_seconds, len(first.stops)) == ("deleted", 3600, 1)
    apply(api, *objects, seconds=600)
    apply(api, node("further", cpu="0"), seconds=0)
    second = story()
    assert (second.life.state, second.life.waited_seconds, second.life.ran_seconds) == ("waiting", 600, 0)
    assert not second.stops


def test_a_gang_is_idle_between_its_success_and_a_second_round(api):
    apply(api, node("n", cpu="2"), group("g", 2), member("a"), member("b"), seconds=3600)
    apply(api, member("c"), member("d"))
    life = build_story_page(Excerpt(api.served.cluster, GANG)).life
    assert [each.activity for each in life.periods] == ["running", "idle", "running"]
    assert (life.state, life.waited_seconds) == ("running", 0)


def test_the_figures_and_the_chart_of_a_page_are_those_of_the_life(api):
    def check(*figures):
        cluster = api.served.requests.cluster
        apply(api, node(f"elsewhere{cluster.position}", cpu="0"), seconds=0)
        life = build_story_page(Excerpt(cluster, GANG)).life
        text = Page(api.client.get(PAGE).raise_for_status().text).text
        assert [each for each in figures if each not in text] == []
        window = gang_timeline_of(
            cluster, GANG, cluster.position, window_from_log_start_to_now(cluster)
        ).window
        waits = (each for each in life.periods if each.activity == "waiting")
        assert window.contains(
            max(parse_rfc3339(each.until) if each.until else api.clock.now() for each in waits)
        )
        return life.waited_seconds // 60, life.ran_seconds // 60

    apply(api, node("n", cpu="1"), group("g", 2), seconds=3600)
    apply(api, member("a"), member("b"), seconds=600)
    assert check("70m waiting, since") == (70, 0)
    apply(api, node("n", cpu="2"), seconds=120)
    assert check("70m waited, until", "2m running on 1 node") == (70, 2)
    delete(api, POD, "a", "b")
    wait(api, 7140)
    assert check("120m waiting, since", "3h10m waited in total", "2m ran") == (190, 2)
    apply(api, member("c"), member("d"), seconds=180)
    assert check("3h10m waited in total", "5m running on 1 node") == (190, 5)
