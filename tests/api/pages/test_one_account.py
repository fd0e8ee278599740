"""The headline, the lists, the charts and the story of a real record give one account of each job."""

import re

import pytest

from ganger.store.files.compression import open_archive
from ganger.store.files.importing import import_log
from support.pages.html_pages import Page
from support.paths import DATA
from support.running.api_world import Api

pytestmark = pytest.mark.slow


def test_the_pages_of_a_week_with_kueue(api: Api, subtests: pytest.Subtests) -> None:
    with open_archive(DATA / "changes" / "kueue-week.jsonl.zst", "r") as log:
        import_log(api.clusters.store, "week", log)

    def html_of(path: str) -> str:
        return api.client.get(f"/clusters/week/ui/{path}?at=3700").raise_for_status().text

    def text_of(namespace: str, job: str) -> str:
        return Page(html_of(f"namespaces/{namespace}/{job}")).text

    with subtests.test("a job that has succeeded is headed so"):
        text = text_of("nlp", "job/sweep")
        assert "Has succeeded" in text
        assert "0 wanted" not in text

    with subtests.test("the list of Workloads has the states of their jobs"):
        rows = re.findall(
            r'/podgroups/job-([\w-]+)-\w+[?"].*?class="state (.*?)"', html_of("podgroups"), re.S
        )
        states = dict(rows)
        assert [states[each] for each in ("eval-m48td", "sweep")] == ["finished"] * 2
        assert [states[each] for each in ("align", "notebook", "audit")] == ["suspended"] * 3
        assert [states[each] for each in ("huge", "eval-nhbkv", "steady")] == [*["waiting"] * 2, "scheduled"]

    with subtests.test("a Pod whose container runs again ends the wait"):
        text = text_of("kueue-system", "deployment/kueue-controller-manager")
        assert "Deployment kueue-system/kueue-controller-manager is running." in text
        assert "has waited" not in text

    with subtests.test("an old figure is not given as the present cause"):
        last_row = text_of("vision", "job/huge").rpartition("has waited at least 1m")[2]
        assert re.search("Cause when it began: it needs 48 .* allows 32", last_row)

    with subtests.test("each eviction of the story is in the stops"):
        stops, _, story = text_of("speech", "job/align").partition(" Story ")
        assert story.count("job-align-1b570 evicted: ") == stops.count("evicted by kueue") == 3
        assert re.findall(r"(?:part of )?stop \d", story) == ["stop 1", "part of stop 1", "stop 2", "stop 3"]

    with subtests.test("the chart has the wait of the story"):
        text = text_of("vision", "job/eval-m48td")
        assert "after a wait of 9s." in text
        assert "It waited 9s" in text
