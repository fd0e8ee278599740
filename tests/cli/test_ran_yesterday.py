"""Each view names the change that stops the gang of the example `ran-yesterday`."""

import re
from contextlib import closing

import pytest

from examples.incidents.make import MIDNIGHT, Day, node, ran_yesterday
from ganger import open as open_cluster
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.commands.agent import in_process
from support.commands.serving import serving
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.api_world import GANGER_V1

pytestmark = pytest.mark.slow

LOG = REPO / "examples/incidents/ran-yesterday.jsonl"
GANG = "namespaces/lab/podgroups/nightly"
WORDS = "node n2 went from pool=train to pool=serving"
POSITION = 30
CHANGE = {
    "position": POSITION,
    "time": "2026-03-02T14:00:00.000000Z",
    "writer": "mei",
    "object": "Node/n2",
    "action": "updated",
    "field": "metadata.labels.pool",
    "before": "train",
    "after": "serving",
    "text": WORDS,
}
STORY_LINE = f"changed at 2026-03-02T14:00:00Z, by mei: {WORDS} (position {POSITION})"


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("served"), "-f", str(LOG)) as server:
        yield server


def test_rest_has_the_change_only_after_a_search(served):
    assert served.get(f"{GANGER_V1}/{GANG}/why")["changes"] == [CHANGE | {"summary": WORDS}]
    assert "changes" not in served.get(f"{GANGER_V1}/{GANG}/why?deadline=0")


def test_command_prints_the_same_line_from_a_file_and_from_a_server(ganger, served):
    for source in (("-f", str(LOG)), ("--server", served.url)):
        _, output, _ = ganger("why", "podgroup/nightly", "-n", "lab", "--at", "2026-03-02T23:00:00Z", *source)
        assert f"  Changed      9h ago, by mei: {WORDS} (position {POSITION})\n" in output


def test_python_has_the_change():
    with open_cluster(LOG) as cluster:
        (change,) = cluster.why("podgroup/nightly", namespace="lab").changes
    assert {name: getattr(change, name) for name in CHANGE} == CHANGE


def test_mcp_marks_the_change_as_words_of_the_cluster():
    with in_process(LOG) as agent:
        answer = agent.ask("why", name="podgroup/nightly", namespace="lab")
    assert answer["changes"] == [CHANGE | {"quoted": True}]


def test_story_names_the_change_in_the_wait(served):
    wait = served.get(f"{GANGER_V1}/{GANG}/history?view=story")["items"][-1]
    assert STORY_LINE in wait["lines"]


def test_story_names_the_change_after_it_was_undone_and_the_gang_has_started(ganger, folder):
    with closing(open_store(str(folder / "ganger.db"), create=True)) as store:
        clock = VirtualClock(MIDNIGHT)
        day = Day(Cluster.open(store, "default", clock=clock), clock)
        ran_yesterday(day)
        day.apply(node("n2", cpu=96, memory="512Gi", gpu=8, labels={"pool": "train"}))
        day.at("23:20")
    story = " ".join(ganger.out("history", "podgroup/nightly", "-n", "lab", "--story").split())
    assert "it started" in story.partition(STORY_LINE)[2]


@pytest.mark.parametrize("query", ["", "?at=2026-03-02T23:00:00Z"], ids=["now", "past"])
def test_page_has_the_change_and_a_mark_that_links_to_its_event(served, query):
    html = served.client.get(f"/ui/{GANG}{query}").text
    assert f"by mei: {WORDS}" in Page(html).text.partition("Would help")[0]
    (link,) = re.findall(rf'<a href="([^"]+)" aria-label="[^"]*{WORDS}"', html)
    event = served.get(link)["event"]
    assert (event["type"], event["actor"]) == ("NodeUpdated", "user:mei")


def test_chart_of_another_period_has_no_mark(served):
    html = served.client.get(f"/ui/{GANG}?from=2026-03-02T20:00:00Z").text
    assert "<time-slider" in html
    assert 'class="changes"' not in html
