"""The page Decisions: its rows, filters and bars."""

import re
from pathlib import Path

import pytest

from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.cause_titles import cause_title
from ganger.store.engine import Store
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.running.advising import Advising, refused
from support.running.api_world import GANGER_V1, Api
from support.running.tokens import bearer, require_tokens

PAGE = "/ui/decisions"


@pytest.fixture
def decided(api: Api) -> Api:
    """Make four attempts, an hour apart from midnight on. Only the second succeeds."""
    for manifests in (
        [node("n1"), group("wide", 1), pod("member", cpu="9", group="wide")],
        [pod("small")],
        [pod("trainer", gpu=1, namespace="lab")],
        [pod("big", cpu="9")],
    ):
        api.served.requests.cluster.apply(manifests)
        api.settle()
        api.clock.advance_to(api.clock.now() + 3_600 * SECOND)
    return api


def _row_names(html: str) -> list[str]:
    return re.findall(r"</b>\s<span>\w+ \w+/(\w+)</span>", html)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("query", "names"),
    [
        ("since=&until=&namespace=&object=&reason=", "big trainer small wide"),
        ("only=rejections", "big trainer wide"),
        ("reason=Insufficient+cpu", "big wide"),
        ("cause=scheduling.resourceAbsent", "trainer"),
        ("namespace=lab", "trainer"),
        ("object=pod/small", "small"),
        ("object=pod/member", "wide"),
        ("since=today+01:30", "big trainer"),
        ("until=today+00:30", "wide"),
        ("at=-150m", "small wide"),
    ],
)
def test_filters_select_rows_on_all_pages(
    decided: Api, monkeypatch: pytest.MonkeyPatch, query: str, names: str
) -> None:
    monkeypatch.setattr("ganger.api.pages.decisions.ROWS_PER_PAGE", 1)
    urls = [f"{PAGE}?{query}"]
    shown = []
    for url in urls:
        html = decided.client.get(url).text
        shown += _row_names(html)
        urls += [link for link in Page(html).links if "before=" in link]
    assert shown == names.split()
    assert len(urls) == len(shown)


def test_bars_count_until_the_moment_and_link_to_their_cause(decided: Api) -> None:
    page = Page(decided.client.get(PAGE).text)
    short, absent = map(cause_title, ("scheduling.resources", "scheduling.resourceAbsent"))
    assert f"{short} 2 rejections of 2 jobs, 2 stuck For example, PodGroup default/wide: " in page.text
    assert f"{absent} 1 rejection of 1 job, 1 stuck" in page.text
    assert f"{PAGE}?cause=scheduling.resources" in page.links
    assert "1 rejection of 1 job" in decided.client.get(f"{PAGE}?at=-150m").text


def test_bars_count_only_the_end_of_a_long_log_unless_asked(
    decided: Api, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ganger.api.pages.decisions._COUNTED_EVENTS", 2)
    page = Page(decided.client.get(PAGE).text)
    assert "1 rejection of 1 job" in page.text
    assert re.search("These counts begin on [^.]*03:00", page.text)
    (link,) = (each for each in page.links if "since=" in each)
    whole = Page(decided.client.get(link).text)
    assert "3 rejections of 3 jobs" in whole.text
    assert "These counts begin" not in whole.text
    assert "1 rejection of 1 job" in decided.client.get(f"{PAGE}?until=today+00:30").text


def test_row_has_its_event_unless_that_is_large(decided: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    entity = '"entity": "PodGroup/default/wide"'
    assert entity in Page(decided.client.get(PAGE).text).text
    monkeypatch.setattr("ganger.api.pages.decisions._MAX_EVENT_BYTES", 100)
    page = Page(decided.client.get(PAGE).text)
    assert entity not in page.text
    assert f"{GANGER_V1}/log/4" in page.links


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("query", ["since=soon", "since=5&until=2", "object=a/b/c/d", "only=advice"])
def test_bad_filter_is_named(decided: Api, query: str) -> None:
    reply = decided.client.get(f"{PAGE}?{query}")
    assert reply.status_code == 400
    assert f"{query.partition('=')[0]}: " in Page(reply.text).text


def test_tenant_gets_only_its_rows_and_counts(decided: Api, tmp_path: Path) -> None:
    require_tokens(decided, tmp_path, ada={"namespaces": ["lab"]})
    html = decided.client.get(PAGE, headers=bearer("ada")).text
    assert _row_names(html) == ["trainer"]
    assert "1 rejection of 1 job" in html
    assert "Insufficient cpu" not in html
    assert "scheduling.resources" not in html
    assert "9 cpu" not in html
    assert decided.client.get(f"{PAGE}?namespace=default", headers=bearer("ada")).status_code == 403


def test_record_shows_its_schedulers_words_as_text(sqlite_store: Store, api: Api) -> None:
    words = '"><em>cold</em> rack'
    Advising(sqlite_store, node("n1")).see(refused(pod("a"), f"0/1 nodes are available: 1 {words}."))
    api.served.cluster.refresh()
    page = Page(api.client.get(PAGE, params={"reason": words}).text)
    assert "Unschedulable Pod default/a" in page.text
    assert f"reasons {words}" in page.text
    assert "em" not in page.tags


def test_repeats_of_a_wait_are_one_row_on_one_page(sqlite_store, api, monkeypatch):
    record = Advising(sqlite_store, node("n1"))
    for nodes in (1, 2, 3):
        message = f"0/{nodes} nodes are available: {nodes} Insufficient cpu."
        record.see(*(refused(pod(name, cpu="9"), message) for name in "ab"))
    api.served.cluster.refresh()
    monkeypatch.setattr("ganger.api.pages.decisions.ROWS_PER_PAGE", 1)
    first = api.client.get(f"{PAGE}?only=rejections").text
    (older,) = (link for link in Page(first).links if "before=" in link)
    second = api.client.get(older).text
    assert (_row_names(first), _row_names(second)) == (["b"], ["a"])
    assert "stuck: it requests 9 cpu, and the largest node has only 8 3 rejections since" in Page(second).text
    assert 'rel="next"' not in second


def test_late_page_says_what_was_not_examined_and_offers_more_time(decided):
    decided.served.pages.patience_s = 0
    page = Page(decided.client.get(PAGE).text)
    assert "Pod default/big not examined: Insufficient cpu" in page.text
    assert "Not examined 3 rejections" in page.text
    (link,) = (each for each in page.links if "check=all" in each)
    assert "not examined" not in decided.client.get(link).text
