"""Remedies are cached, and each can be simulated: as JSON and as a page."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from ganger.api.pages.links import object_path
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.whatif import remedy_simulation
from ganger.why.help_cache import MAX_CACHED, SearchResultCache
from ganger.why.remedies import job_search
from ganger.worker.cycle_worker import Worker
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.running.api_world import GANGER_V1, GROUPS, NODES, PODS, Api

CLUSTERS = Path(__file__).parents[2] / "examples" / "clusters"
GANG = "/namespaces/default/podgroups/train"


@pytest.fixture
def at(api: Api) -> int:
    """Three gangs run one after the other, three hours each. Returns where the second one was refused."""
    api.post(NODES, node("n1", gpu=8))
    positions = []
    for name in ("first", "train", "last"):
        api.post(GROUPS, group(name, min_count=2))
        ends = {"ganger.dev/run-seconds": "10800"}
        api.post(PODS, *(pod(f"{name}-{each}", gpu=4, group=name, annotations=ends) for each in "ab"))
        Worker(api.served.requests.cluster).advance(api.clock, api.clock.now() + 1800 * SECOND)
        positions.append(api.served.log.head().position)
    api.settle()
    return positions[1]


def _whatif_pages(api: Api, path: str) -> dict[str, str]:
    """The texts of the what-if pages to which a page links, by the name of the change."""
    links = [link for link in Page(api.client.get(path).text).links if "/whatif?" in link]
    return {link.partition("change=")[2]: Page(api.client.get(link).text).text for link in links}


def test_whatif_route_compares_outcomes_with_and_without_the_remedy(api: Api, at: int) -> None:
    head = api.served.cluster.log.head()
    tried = api.get(f"{GANGER_V1}{GANG}/whatif?at={at}&change=raisePriority")
    assert tried["change"]["change"].endswith("(preempts PodGroup first)")
    assert [tried[each]["afterUs"] / SECOND for each in ("startWithout", "startWith")] == [9000, 30]
    (loses,), (gains,) = tried["losses"], tried["gains"]
    assert (loses["job"], loses["with"]["preemptedPods"]) == ("PodGroup/default/first", 2)
    assert gains["without"]["waitedUs"] - gains["with"]["waitedUs"] == 8970 * SECOND
    soon = tried["moments"][1]
    assert [soon[each][tried["resource"]]["waiting"] for each in ("without", "with")] == [8, 0]
    assert [each["kind"] for each in tried["apply"]] == ["PriorityClass", "PodGroup", "Pod", "Pod"]
    assert api.served.cluster.log.head() == head


def test_a_simulation_names_jobs_and_times_their_waits_as_the_report(api: Api) -> None:
    def gang(name: str) -> None:
        owner = {"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": name, "controller": True}
        member = pod(name, gpu=8, group=name, annotations={"ganger.dev/run-seconds": "600"})
        member["metadata"]["ownerReferences"] = [owner]
        api.post(GROUPS, group(name, min_count=1))
        api.post(PODS, member)
        Worker(api.served.requests.cluster).advance(api.clock, api.clock.now() + 60 * SECOND)

    api.post(NODES, node("n1", gpu=8))
    gang("first")
    gang("train")
    tried = api.get(f"{GANGER_V1}{GANG}/whatif?change=raisePriority")
    assert (tried["own"]["job"], tried["losses"][0]["job"]) == ("Job/default/train", "Job/default/first")
    assert [each["state"] for each in tried["own"]["without"]["periods"]] == ["waits", "runs"]
    assert tried["own"]["without"]["waitedUs"] == 480 * SECOND


@pytest.mark.slow
def test_each_remedy_links_to_a_page_with_its_simulated_effects(api: Api, at: int) -> None:
    pages = _whatif_pages(api, f"/ui{GANG}?at={at}")
    assert "train starts after 30s instead of after 150m." in pages["raisePriority"]
    assert "2 Pods preempted" in pages["raisePriority"]
    assert "2 Pods deleted" in pages["delete"]
    for text in ("No other job is worse off. 1 other job is better off.", "waits 3h less", "kind: Node"):
        assert text in pages["addNodes"]


@pytest.mark.slow
def test_wait_remedy_has_no_whatif_link_and_changes_nothing(api: Api, at: int) -> None:
    page = Page(api.client.get(f"/ui{GANG}?at={at}").text)
    assert "wait for PodGroup first to finish" in page.text
    assert not any("waitForJobs" in link for link in page.links)
    path = f"{GANG}/whatif?at={at}&change=waitForJobs"
    tried = api.get(f"{GANGER_V1}{path}")
    assert (tried["delete"], tried["losses"], tried["startWith"]) == ([], [], tried["startWithout"])
    assert "If you only wait, train starts after 150m." in Page(api.client.get(f"/ui{path}").text).text


@pytest.mark.slow
def test_simulated_extra_node_goes_to_the_job_ahead_in_the_queue(api: Api, at: int) -> None:
    """`train` is ahead of `last`, and gets the new node."""
    refused = next(each.position for each in api.served.cluster.log.read(at) if b"last-b" in each.line) + 1
    text = _whatif_pages(api, f"/ui/namespaces/default/podgroups/last?at={refused}")["addNodes"]
    assert "Other waiting jobs take part in this simulation: PodGroup train is ahead" in text
    assert "last starts at once" not in text


@pytest.mark.slow(ci_one_in=5)
@pytest.mark.parametrize(
    "name", ["native", "kai", "scheduler-plugins", "jobset", "kueue-admitted", "leaderworkerset"]
)
@pytest.mark.parametrize("past", [False, True], ids=["now", "past"])
def test_remedies_in_an_observed_cluster_can_be_simulated(api: Api, name: str, past: bool) -> None:
    cluster = api.served.requests.cluster
    with open_file_source(CLUSTERS / f"{name}.json", name, ReadTally()) as source:
        write_sources_to_log(cluster, api.clock, [source])
    pages: list[str] = []
    for entity in cluster.state.queue.entities.values():
        path = object_path(kind_named(entity.kind), entity.key)
        pages += _whatif_pages(api, f"/ui{path}?at={cluster.position if past else ''}").values()
    assert pages
    for text in pages:
        assert "Without the remedy, it does not start." in text, text[:600]
        assert "They use ganger's scheduler" in text


def test_unhelpful_change_returns_404_listing_the_helpful_ones(api: Api, at: int) -> None:
    path = f"{GANG}/whatif?at={at}&change=uncordon"
    code, _, message = api.refused("GET", f"{GANGER_V1}{path}")
    assert code == 404
    assert "these do: " in message
    assert message in Page(api.client.get(f"/ui{path}").text).text


@pytest.mark.slow
def test_simulation_stops_at_its_event_limit_and_reports_it(
    api: Api, at: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(remedy_simulation, "MOST_EVENTS", 10)
    text = _whatif_pages(api, f"/ui{GANG}?at={at}")["addNodes"]
    assert "does not start within" in text
    assert "reached its limit" in text


@pytest.mark.slow
def test_pages_reuse_the_cached_remedy_search_of_the_why_route(
    api: Api, at: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    search = Mock(wraps=job_search.search_changes_on)
    monkeypatch.setattr(job_search, "search_changes_on", search)
    changes = api.get(f"{GANGER_V1}{GANG}/why?at={at}")["wouldHelp"]
    assert search.called
    search.reset_mock()
    linked = [each["kind"] for each in changes if each["proved"] and each["kind"] != "waitForJobs"]
    assert list(_whatif_pages(api, f"/ui{GANG}?at={at}")) == linked
    assert not search.called


def test_pages_repeat_the_remedy_search_only_after_an_event_or_at_another_time(
    api: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    def is_searched() -> bool:
        search.reset_mock()
        assert "Would help" in api.client.get("/ui/namespaces/default/pods/p").text
        return search.called

    search = Mock(wraps=job_search.search_changes_on)
    monkeypatch.setattr(job_search, "search_changes_on", search)
    api.served.requests.cluster.apply([node("n1", cpu="1"), pod("p", cpu="2")])
    api.settle()
    assert (is_searched(), is_searched()) == (True, False)
    api.post(NODES, node("n2", cpu="1"))
    assert (is_searched(), is_searched()) == (True, False)
    api.clock.advance_to(api.clock.now() + SECOND)
    assert is_searched()


@pytest.mark.parametrize(
    ("key", "abandoned", "others", "expected"),
    [
        pytest.param("past", False, MAX_CACHED - 1, "old", id="kept"),
        pytest.param("past", False, MAX_CACHED, "new", id="too many others"),
        pytest.param("past", True, 0, "new", id="abandoned"),
        pytest.param(None, False, 0, "new", id="the present"),
    ],
)
def test_cache_retains_only_recent_finished_answers_about_the_past(
    key: str | None, abandoned: bool, others: int, expected: str
) -> None:
    kept: SearchResultCache[str] = SearchResultCache()
    kept.get(key, lambda _: "old", lambda: abandoned)
    for other in range(others):
        kept.get(other, lambda _: "other", lambda: False)
    assert kept.get(key, lambda _: "new", lambda: False) == expected
