"""Pods of incomplete trees, whose condition comes with time alone: whoever reads them sees it."""

from typing import Any

import pytest

from ganger.domain.kube.times import SECOND
from support.objects.build import pod
from support.running.api_world import CORE, Api

PODS = f"{CORE}/namespaces/default/pods"


@pytest.fixture
def reported(api: Api) -> Api:
    """Two Pods whose group is missing, six minutes later."""
    api.post(PODS, pod("a", group="g"), pod("b", group="g"))
    api.clock.advance_to(api.clock.now() + 360 * SECOND)
    return api


def condition_reasons(shown: dict[str, Any]) -> list[str]:
    return [each["reason"] for each in shown["status"].get("conditions", ())]


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize(
    ("query", "reasons"),
    [
        pytest.param("", ["Unschedulable"], id="now"),
        pytest.param("?at=2", [], id="when it came"),
        pytest.param("?at=2026-01-01T00:04:59Z", [], id="within five minutes"),
        pytest.param("?at=2026-01-01T00:05:00Z", ["Unschedulable"], id="after five minutes"),
    ],
)
def test_get_and_list_show_groupless_pod_unschedulable_after_five_minutes(
    reported: Api, query: str, reasons: list[str]
) -> None:
    assert condition_reasons(reported.get(f"{PODS}/a{query}")) == reasons
    assert [condition_reasons(item) for item in reported.get(f"{PODS}{query}")["items"]] == [reasons, reasons]


def test_next_list_page_shows_conditions_as_of_the_first_pages_time(api: Api) -> None:
    api.post(PODS, pod("a", group="g"), pod("b", group="g"))
    api.clock.advance_to(api.clock.now() + 299 * SECOND)
    first = api.get(f"{PODS}?limit=1")
    api.clock.advance_to(api.clock.now() + 60 * SECOND)
    second = api.get(f"{PODS}?limit=1&continue={first['metadata']['continue']}")
    assert [condition_reasons(item) for item in (*first["items"], *second["items"])] == [[], []]
    assert condition_reasons(api.get(f"{PODS}/b")) == ["Unschedulable"]
