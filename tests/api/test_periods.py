"""Every route and page that takes a period takes `since=2h` and `until=1h`."""

import re
from html import unescape

import pytest

from ganger.domain.kube.times import SECOND
from support.objects.build import node, pod
from support.running.api_world import GANGER_V1, NODES, PODS, Api

ROUTES = ["diff", "timeline", "report", "export", "rejections", "nodes/n1/history", "changes"]


@pytest.fixture
def hourly(api: Api) -> Api:
    """A cluster with a new Pod in each of four hours."""
    api.post(NODES, node("n1", gpu=8))
    for number in range(4):
        api.post(PODS, pod(f"p{number}", gpu=1))
        api.settle()
        api.clock.advance_to(api.clock.now() + 3600 * SECOND)
    return api


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("route", ROUTES)
def test_since_and_until_accept_a_duration_with_or_without_minus(hourly: Api, route: str) -> None:
    answer = hourly.client.get(f"{GANGER_V1}/{route}?since=2.5h&until=30m")
    assert answer.status_code == 200
    assert answer.text == hourly.client.get(f"{GANGER_V1}/{route}?since=-150m&until=-30m").text


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("route", [*ROUTES, "disagreements"])
def test_invalid_until_returns_400_naming_the_parameter_and_format(hourly: Api, route: str) -> None:
    code, _, said = hourly.refused("GET", f"{GANGER_V1}/{route}?since=2h&until=2x")
    assert code == 400
    assert said.startswith('until: Invalid value: "2x": must be a position')


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("route", ["diff", "timeline"])
def test_from_and_to_are_aliases_of_since_and_until(hourly: Api, route: str) -> None:
    path = f"{GANGER_V1}/{route}"
    assert hourly.get(f"{path}?from=-150m&to=90m") == hourly.get(f"{path}?since=150m&until=90m")
    assert hourly.get(f"{path}?since=150m") != hourly.get(f"{path}?since=150m&until=90m")
    said = hourly.refused("GET", f"{path}?since=2h&from=3h")[2]
    assert said == 'from: Invalid value: "3h": cannot be used together with since'


def test_diff_route_requires_the_since_parameter(hourly: Api) -> None:
    assert hourly.refused("GET", f"{GANGER_V1}/diff")[2] == "since: Required value (its other name is from)"


@pytest.mark.slow
def test_the_chart_of_a_page_takes_since_and_until(hourly: Api) -> None:
    def window(page: str) -> list[str]:
        return re.findall(r'data-(?:begin|end)-us="(\d+)"', page)

    page = hourly.client.get("/ui?since=3h&until=2h").text
    assert window(page) == window(hourly.client.get("/ui?from=-3h&to=-2h").text)
    assert window(page) != window(hourly.client.get("/ui").text)
    moves = [unescape(each) for each in re.findall(r'href="([^"]*from=[^"]*)"', page)]
    assert moves
    assert all(window(hourly.client.get(each).text) for each in moves)
    assert 'since: Invalid value: "2x"' in unescape(hourly.client.get("/ui?since=2x").text)


def test_report_page_accepts_durations_with_or_without_minus(hourly: Api) -> None:
    def figures(query: str) -> list[str]:
        return re.findall(r"/ganger/v1/report\?[^\"]+", hourly.client.get(f"/ui/report?{query}").text)

    assert figures("since=2h&until=1h") == figures("since=-2h&until=-1h") != []


def test_search_treats_3d_without_minus_as_a_name_not_a_duration(hourly: Api) -> None:
    hourly.post(PODS, pod("render-3d"))
    assert hourly.client.get("/ui/find?object=3d").url.path.endswith("/pods/render-3d")
