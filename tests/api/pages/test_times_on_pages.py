"""A time on a page is never ambiguous, and what the page shows belongs to its time."""

import re

import pytest

from ganger.domain.kube.times import SECOND, rfc3339
from ganger.testing.manifests import group, node, pod
from support.pages.html_pages import Page
from support.running.api_world import GANGER_V1, Api

HOUR = 3_600 * SECOND
CORDONED = node("n1", gpu=8) | {"spec": {"unschedulable": True}}


def apply(api: Api, *objects, then_hours: int) -> None:
    api.served.requests.cluster.apply(objects)
    api.settle()
    api.clock.advance_to(api.clock.now() + then_hours * HOUR)


def html_of(api: Api, path: str) -> str:
    return api.client.get(path).raise_for_status().text


def text_of(api: Api, path: str) -> str:
    return Page(html_of(api, path)).text


def test_a_change_and_its_revert_have_their_days(api):
    apply(api, node("n1", gpu=8), then_hours=20)
    apply(api, CORDONED, pod("train", gpu=8), then_hours=38)
    apply(api, node("n1", gpu=8), then_hours=1)
    assert "1 Jan 20:00 node n1 was cordoned (reverted at 3 Jan 10:00)" in text_of(api, "/ui/changes")
    assert "(reverted at 3 Jan 10:00) when 1 Jan 20:00" in text_of(api, "/ui/changes/2")


def test_creations_of_pods_get_no_mark_and_no_table(api):
    apply(api, node("n1", gpu=8), node("n2", gpu=8), then_hours=48)
    apply(api, pod("rival", gpu=8), then_hours=1)
    apply(api, group("train", 2), *(pod(f"t{n}", gpu=8, group="train") for n in range(2)), then_hours=1)
    for period, field in (("all=true", "operations"), ("since=90m", "earlierOperations")):
        assert api.get(f"{GANGER_V1}/changes?{period}")[field]
        html = html_of(api, f"/ui/changes?{period}")
        assert "because of other jobs" in html
        assert re.findall('<table|Earlier changes|<svg class="changes"', html) == []


def test_a_cordoned_node_has_the_time_of_its_creation_under_that_name(api):
    apply(api, node("n1", gpu=8), then_hours=20)
    apply(api, CORDONED, then_hours=1)
    text = text_of(api, "/ui/nodes/n1")
    assert "Created1 Jan 00:00" in text
    assert "Since" not in text


def test_a_time_that_is_a_year_before_the_page_has_its_year(api):
    apply(api, node("n1", gpu=8), pod("old", gpu=1), then_hours=1)
    api.client.delete("/api/v1/namespaces/default/pods/old?gracePeriodSeconds=0").raise_for_status()
    api.clock.advance_to(api.clock.now() + 366 * 24 * HOUR)
    apply(api, CORDONED, then_hours=1)
    assert "Created1 Jan 2026 00:00" in text_of(api, "/ui/nodes/n1")
    assert "deleted at 1 Jan 2026 01:00:00" in text_of(api, "/ui/namespaces/default/pods/old")
    assert "Created1 Jan 00:00" in text_of(api, "/ui/nodes/n1?at=2026-01-02T00:00:00Z")


def report_of(api: Api, query: str) -> tuple[str, dict, str]:
    """Return the text of the page below its forms, and the JSON and the CSV that it links to."""
    page = Page(html_of(api, f"/ui/report?{query}"))
    answer = api.get(next(each for each in page.links if each.startswith("/ganger")))
    csv = html_of(api, next(each for each in page.links if "report.csv" in each))
    return page.text.partition("since until Report")[2], answer, csv


@pytest.fixture
def past(api):
    """Return a time at which `second` waits, and the report of that time. Two more days follow."""
    apply(api, node("n1", gpu=8), pod("first", gpu=8), then_hours=1)
    apply(api, pod("second", gpu=8), then_hours=2)
    then = rfc3339(api.clock.now()), report_of(api, "by=job")
    api.clock.advance_to(api.clock.now() + 24 * HOUR)
    api.client.delete("/api/v1/namespaces/default/pods/first?gracePeriodSeconds=0").raise_for_status()
    apply(api, pod("third", gpu=8), then_hours=24)
    return then


def test_the_report_of_the_past_is_what_the_page_showed_then(api, past):
    at, shown = past
    assert "Period: 1 Jan 00:00 to 1 Jan 03:00" in shown[0]
    assert report_of(api, f"by=job&at={at}") == shown


@pytest.mark.parametrize(
    ("period", "jobs"),
    [
        ("until=2026-01-03T02:00:00Z", 2),
        ("since=2026-01-01T21:00:00Z", 0),
        ("since=2026-01-01T21:00:00Z&until=2026-01-03T02:00:00Z", 0),
    ],
)
def test_a_later_period_adds_nothing_to_the_past(api, past, period, jobs):
    text, answer, _ = report_of(api, f"by=job&at={past[0]}&{period}")
    assert "third" not in text
    assert "This view of the past covers only the time from 1 Jan 00:00:00 to 1 Jan 03:00:00" in text
    assert answer["groups"] == past[1][1]["groups"][:jobs]


def test_the_chart_of_the_longest_waits_names_its_day(api):
    apply(api, node("n1", gpu=8), pod("first", gpu=8), then_hours=1)
    apply(api, pod("second", gpu=8), then_hours=2)
    assert "02:00 02:30 03:00 1 Jan" in text_of(api, "/ui/report").partition("The longest waits")[2]


@pytest.mark.slow
@pytest.mark.parametrize("since", ["2026-01-01T00:00:00Z", "2026-01-01T11:00:00Z"])
def test_an_axis_on_a_phone_keeps_its_dates(api, chromium, since):
    apply(api, node("n1", gpu=8), then_hours=60)
    apply(api, CORDONED, then_hours=0)
    with chromium.new_context(viewport={"width": 390, "height": 844}) as context:
        page = context.new_page()
        page.set_content(html_of(api, f"/ui/report?since={since}"))
        page.add_style_tag(content=html_of(api, "/ui/style.css"))
        assert page.locator(".axis text:visible").all_text_contents()[-2:] == ["2 Jan", "3 Jan"]
