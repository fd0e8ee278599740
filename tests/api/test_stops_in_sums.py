"""The story, the report and the pages give the same stops, and the same time waited after them."""

import csv

import pytest

from ganger.audit.story.story import build_story_page
from ganger.cli.text.report import render_report
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.state.state import State
from ganger.history.excerpt import Excerpt
from ganger.report.projection import build_projection
from ganger.report.report import build_report
from ganger.report.tracker import JobTracker
from ganger.tables.csv_table import report_csv
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.running.api_world import GROUPS, NODES, PODS

HIGH = {
    "apiVersion": "scheduling.k8s.io/v1",
    "kind": "PriorityClass",
    "metadata": {"name": "high"},
    "value": 9,
}


def pass_minutes(api, minutes):
    end = api.clock.now() + minutes * 60 * SECOND
    api.settle()
    api.clock.advance_to(end)
    api.settle()


def delete_pod(api, name):
    assert api.client.delete(f"{PODS}/{name}?gracePeriodSeconds=0").status_code == 200


def story_of(api, **how):
    api.post(NODES, node("last", cpu="0"))  # a story ends with the last event of the log
    return build_story_page(Excerpt(api.served.cluster, Ref("PodGroup", "default", "g")), **how)


@pytest.fixture
def running(api):
    api.post(NODES, node("n", cpu="2"))
    api.post(GROUPS, group("g", 2))
    api.post(PODS, pod("a", cpu="1", group="g"), pod("b", cpu="1", group="g"))
    pass_minutes(api, 40)
    return api


@pytest.fixture
def preempted(running):
    """A gang ran for 40m, was preempted, got new Pods after 10m, and nodes after 30m. It has run 5m since."""
    running.served.requests.cluster.apply([HIGH, pod("hot", cpu="2", priorityClassName="high")])
    pass_minutes(running, 10)
    running.post(PODS, pod("c", cpu="1", group="g"), pod("d", cpu="1", group="g"))
    pass_minutes(running, 20)
    delete_pod(running, "hot")
    pass_minutes(running, 5)
    return running


def test_a_gang_waits_while_it_is_below_a_raised_minimum(running):
    running.served.requests.cluster.apply([group("g", 3), pod("c", cpu="1", group="g")])
    pass_minutes(running, 60)
    assert "ran for 40m, and has waited at least 1h" in story_of(running).summary


def test_story_and_report_agree(preempted):
    story = story_of(preempted)
    assert "and waited 30m after it was stopped" in story.summary
    assert "has run twice, for at least 45m in total" in story.summary
    (row,) = (item for item in story.items if item.type == "PodEvicted")
    assert "by Pod/default/hot" in row.facts[0]
    assert row.facts[1] == "that was stop 1 after 40m"
    report = build_report(build_projection(preempted.served.cluster), by="job")
    assert report.total.stops_by_cause == {"preemptedByScheduler": 1}
    assert "waited 30m in total to run again" in render_report(report, "job").plain
    header, gang, _ = csv.reader(report_csv(report, "job").splitlines())
    assert header[21:25] == ["stage", "stops", "wait_after_stops_hours", "stops_preempted_by_scheduler"]
    assert list(map(float, gang[22:25])) == [1, pytest.approx(0.5, abs=0.001), 1]


def test_a_story_hides_a_preemptor_that_the_reader_may_not_see(preempted):
    story = story_of(preempted, sees=lambda subject: not subject.endswith("/hot"))
    assert len(story.stops) == 1
    assert "hot" not in repr(story)


def test_the_pages_show_the_stop(preempted):
    gang = Page(preempted.client.get("/ui/namespaces/default/podgroups/g").text).text
    assert "first Pod" in gang
    assert "after 40m" in gang
    report = Page(preempted.client.get("/ui/report?sort=afterStops").text).text
    assert "Jobs were preempted by a scheduler once" in report
    assert "after stops" in report


@pytest.mark.slow
def test_checkpoints_keep_the_stop_and_forget_pods_that_ended_normally(preempted):
    preempted.post(NODES, node("large", cpu="100"))
    for round_number in range(4):
        pass_minutes(preempted, 60)
        names = [f"extra-{round_number}-{number}" for number in range(20)]
        preempted.served.requests.cluster.apply([pod(name, cpu="1", group="g") for name in names])
        pass_minutes(preempted, 1)
        for name in names:
            delete_pod(preempted, name)
    cluster = preempted.served.requests.cluster
    tracker = JobTracker(cluster, State())
    for position in range(1, cluster.position + 1):
        tracker = JobTracker(cluster, tracker.state, tracker.serialize_checkpoint())
        tracker.fold_events([cluster.event(position)])
    (row,) = tracker.rows_of_open_jobs()
    assert row.stops == (("preemptedByScheduler", 1),)
    assert [(end - begin) // SECOND for begin, end in row.waits_after_stops] == [1800]
    assert b"extra-0-" not in tracker.serialize_checkpoint()
