"""The search field, times as people write them, and the list of clusters."""

from urllib.parse import unquote

import pytest

from ganger.api.pages.find import MAX_RESULTS
from ganger.domain.kube.times import parse_rfc3339
from ganger.worker.cluster import Cluster
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.running.api_world import GROUPS, NODES, PODS, Api

IN_DEFAULT = "/ui/namespaces/default"
LLAMA = f"{IN_DEFAULT}/podgroups/llama-7b"


def _populated(api: Api) -> Api:
    """A log of January 2026, two years later. The gang `old-run` and its Pod are deleted."""
    owned = pod("worker", group="bert")
    owned["metadata"]["ownerReferences"] = [
        {"apiVersion": "batch/v1", "kind": "Job", "name": "nightly", "uid": "1"}
    ]
    api.post(NODES, node("gpu-42"))
    api.post(GROUPS, *(group(name, min_count=2) for name in ("llama-7b", "bert", "bert-large", "old-run")))
    api.post(
        PODS, pod("llama-7b-0", group="llama-7b"), pod("old-run-0", group="old-run"), pod("albert"), owned
    )
    for path in (f"{PODS}/old-run-0", f"{GROUPS}/old-run"):
        assert api.client.delete(path).is_success
    api.settle()
    _add_cluster(api, "staging")
    api.clock.advance_to(parse_rfc3339("2028-03-10T12:00:00Z"))
    return api


def _add_cluster(api: Api, name: str) -> None:
    Cluster.open(api.clusters.store, name, clock=api.clock).apply([node("n")])


def _redirect_of(api: Api, path: str, **query: str) -> str:
    return unquote(api.client.get(path, params=query, follow_redirects=False).headers["location"])


def _search_page(api: Api, text: str) -> Page:
    reply = api.client.get("/ui/find", params={"object": text})
    assert (reply.status_code, reply.url.path) == (200, "/ui/find")
    return Page(reply.text)


@pytest.mark.slow(one_in=20, ci_one_in=5)
@pytest.mark.parametrize(
    ("text", "page"),
    [
        pytest.param(" LAMA ", LLAMA, id="a gang, not its Pods"),
        pytest.param("bert", f"{IN_DEFAULT}/podgroups/bert", id="a whole name"),
        pytest.param("pod llama", f"{IN_DEFAULT}/pods/llama-7b-0", id="a kind"),
        pytest.param("default/lla", LLAMA, id="a namespace"),
        pytest.param("PodGroup default/llama-7b", LLAMA, id="a title"),
        pytest.param("old", f"{IN_DEFAULT}/podgroups/old-run", id="a deleted gang"),
        pytest.param("night", f"{IN_DEFAULT}/podgroups/bert", id="an owner"),
        pytest.param("job/nightly", f"{IN_DEFAULT}/job/nightly", id="an owner with its kind"),
        pytest.param("42", "/ui/nodes/gpu-42", id="a number in a name"),
        pytest.param("3", "/ui?at=3", id="a position"),
        pytest.param("yesterday 14:30", "/ui?at=2028-03-09T14:30:00Z", id="a time"),
        pytest.param("14 Jan 06:43", "/ui?at=2026-01-14T06:43:00Z", id="the year of the log"),
        pytest.param("9 Mar", "/ui?at=2028-03-09T00:00:00Z", id="a day which the log does not have"),
        pytest.param("llama 2 hours ago", f"{LLAMA}?at=2028-03-10T10:00:00Z", id="name and time"),
        pytest.param("11:00 llama", f"{LLAMA}?at=2028-03-10T11:00:00Z", id="time and name"),
        pytest.param("pg llama at 5", f"{LLAMA}?at=5", id="name and position"),
        pytest.param("stag", "/clusters/staging/ui", id="a cluster"),
        pytest.param("", "/ui", id="nothing"),
    ],
)
def test_search_with_a_single_match_redirects_to_its_page(api: Api, text: str, page: str) -> None:
    assert _redirect_of(_populated(api), "/ui/find", object=text) == page
    assert api.client.get(page).status_code == 200


@pytest.mark.slow(one_in=2)
def test_several_matches_are_listed_with_gangs_first(api_on_both: Api) -> None:
    api = _populated(api_on_both)
    found = [link.removeprefix(IN_DEFAULT) for link in _search_page(api, "ber").links if IN_DEFAULT in link]
    assert found == ["/podgroups/bert", "/podgroups/bert-large", "/pods/albert"]
    assert "default/old-run PodGroup deleted" in _search_page(api, "r").text
    assert "Nothing in cluster" in _search_page(api, "default/%").text


def test_match_created_after_the_searched_time_leads_to_its_first_moment(api: Api) -> None:
    page = _search_page(_populated(api), "llama 1")
    assert "created later" in page.text
    (link,) = (each for each in page.links if each.startswith(f"{LLAMA}?"))
    first = api.client.get(link, follow_redirects=True).raise_for_status()
    assert (first.url.path, list(first.url.params)) == (LLAMA, ["at"])


def test_an_object_is_found_in_the_minute_of_its_creation(api: Api) -> None:
    api.post(NODES, node("first"))
    api.clock.advance_to(parse_rfc3339("2026-01-14T06:43:30Z"))
    api.post(NODES, node("late"))
    assert _redirect_of(api, "/ui/find", object="late 14 Jan 06:43") == "/ui/nodes/late?at=2"
    assert "created later" in _search_page(api, "late 14 Jan 06:42").text


def test_search_with_a_typo_suggests_similar_names(api: Api) -> None:
    assert LLAMA in _search_page(_populated(api), "llamma").links


def test_search_with_too_many_results_notes_the_truncation(api: Api) -> None:
    api.served.requests.cluster.apply([node(f"n{number}") for number in range(MAX_RESULTS + 1)])
    assert f"the first {MAX_RESULTS}." in _search_page(api, "n").text


def test_at_today_redirects_to_the_same_page_with_an_exact_timestamp(api: Api) -> None:
    path = "/clusters/staging/ui/nodes/n"
    assert (
        _redirect_of(_populated(api), path, level="2", at="today")
        == f"{path}?level=2&at=2028-03-10T00:00:00Z"
    )


def test_clusters_are_listed_without_opening_them(api_on_both: Api) -> None:
    api = api_on_both
    assert _redirect_of(api, "/") == "/ui"
    _add_cluster(api, "staging")
    assert _redirect_of(api, "/") == "/ui/clusters"
    assert _redirect_of(api, "/clusters/staging") == "/clusters/staging/ui"
    assert "/ui/clusters" in Page(api.client.get("/ui").text).links
    page = Page(api.client.get("/ui/clusters").text)
    assert "/clusters/staging/ui" in page.links
    assert "staging 1 1 Jan 2026" in page.text
    assert api.clusters.get_if_open("staging") is None
    api.post(NODES, node("n"))
    assert _redirect_of(api, "/") == "/ui"


def test_search_page_replaces_right_to_left_override_characters(api: Api) -> None:
    page = api.client.get("/ui/find", params={"object": "a\u202eb"}).text
    assert "a\ufffdb" in page
    assert "\u202e" not in page
