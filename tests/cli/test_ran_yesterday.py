"""Each view names the change that stops the gang of the example `ran-yesterday`."""

import json
import re
from contextlib import closing
from urllib.parse import urlsplit

import msgspec
import pytest

from examples.incidents.make import MIDNIGHT, Day, node, ran_yesterday
from ganger import open as open_cluster
from ganger.store.engine import open_store
from ganger.testing import manifests
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.commands.agent import in_process
from support.commands.serving import serving
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.api_world import GANGER_V1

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
OPERATION = {
    "position": POSITION,
    "since": CHANGE["time"],
    "until": CHANGE["time"],
    "writer": "mei",
    "events": 1,
}
STORY_LINE = f"changed at 2026-03-02T14:00:00Z, by mei: {WORDS} (position {POSITION})"


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with serving(tmp_path_factory.mktemp("served"), "-f", str(LOG)) as server:
        yield server


def test_rest_has_the_change_only_after_a_search(served):
    assert served.get(f"{GANGER_V1}/{GANG}/why")["changes"] == [
        CHANGE | {"summary": WORDS, "operation": OPERATION, "tested": True, "circumstances": []}
    ]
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


@pytest.mark.slow
def test_page_and_story_name_the_whole_operation(ganger, folder):
    path = str(folder / "ganger.db")
    with closing(open_store(path, create=True)) as store:
        clock = VirtualClock(MIDNIGHT)
        cluster = Cluster.open(store, "default", clock=clock)
        for pool in ("train", "serving"):
            first = cluster.position + 1
            cluster.apply([manifests.node(f"n{number}", labels={"pool": pool}) for number in range(3)])
        member = manifests.pod("p", group="g", nodeSelector={"pool": "train"})
        day = Day(cluster, clock)
        day.apply(manifests.group("g", 1), member)
        day.at("00:10")
    words = "3 nodes went from pool=train to pool=serving: n[0-2]"
    line = f"{words} (from position {first}; undoing the part at position {first + 2} is enough)"
    (folder / "pool.jsonl").write_text(ganger.out("log", "export"))
    with serving(folder, "-f", "pool.jsonl") as server:
        page = Page(server.client.get("/ui/namespaces/default/podgroups/g").text)
        story = server.get(f"{GANGER_V1}/namespaces/default/podgroups/g/history?view=story")
    assert line in page.text.partition("Would help")[0]
    assert any(each.endswith(line) for each in story["items"][-1]["lines"])


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("query", ["", "?at=2026-03-02T23:00:00Z"], ids=["now", "past"])
def test_page_has_the_change_and_a_mark_that_links_to_its_event(served, query):
    html = served.client.get(f"/ui/{GANG}{query}").text
    assert f"by mei: {WORDS}" in Page(html).text.partition("Would help")[0]
    (link,) = re.findall(rf'<a href="([^"]+)" aria-label="[^"]*{WORDS}"', html)
    assert f'href="{link}"' in html.partition('id="story"')[2].partition("</section>")[0]
    event = Page(served.client.get(link).text).text
    assert "by mei" in event
    assert "field before after metadata.labels.pool train serving" in event


def test_chart_of_another_period_has_no_mark(served):
    html = served.client.get(f"/ui/{GANG}?from=2026-03-02T20:00:00Z").text
    assert "<time-slider" in html
    assert 'class="changes"' not in html


@pytest.mark.slow
@pytest.mark.parametrize("position", [None, POSITION])
def test_changes_has_one_answer_in_the_command_the_server_and_python(ganger, served, position):
    words = ["changes", "--all", "--since=5", "--until=38", "-ojson", *([str(position)] if position else [])]
    with open_cluster(LOG) as cluster:
        answer = cluster.changes(position, since=5, until=38, all=True)
    assert [each.summary for each in answer.operations if each.hurt] == [WORDS]
    for source in (("-f", str(LOG)), ("--server", served.url)):
        code, output, _ = ganger(*words, *source)
        assert (code, json.loads(output)) == (1, json.loads(msgspec.json.encode(answer)))


@pytest.mark.slow(one_in=7)
@pytest.mark.parametrize(
    ("words", "code", "text"),
    [
        ("--since 14:00", 1, "30  2 Mar 14:00  mei"),
        ("30", 1, "kubectl label node n2"),
        ("--until 13:00", 0, "No harm found"),
        ("--since 18:00", 0, "Earlier changes"),
        ("--deadline 0", 2, "No change was tested before the deadline"),
        ("30 --deadline 0", 2, "Not examined: The deadline"),
        ("999", 2, "999"),
    ],
)
@pytest.mark.usefixtures("zone")
def test_exit_code_of_changes(ganger, words, code, text):
    result = ganger("changes", *words.split(), "-f", str(LOG))
    assert result.code == code
    assert text in result.out + result.err


def test_changes_of_a_dump_gets_the_hint_to_record(ganger):
    result = ganger("changes", "-f", str(REPO / "examples/clusters/kueue.json"))
    assert (result.code, result.out) == (2, "")
    assert "`ganger record`" in result.err


@pytest.mark.slow
def test_mcp_lists_the_operation_and_then_gives_its_remedy():
    with in_process(LOG) as agent:
        (listed,) = agent.ask("changes", name="podgroup/night")["items"]
        (victims,) = agent.ask("changes", position=listed["position"])["victims"]
        elsewhere = agent.ask("changes", namespace="other")
    assert (listed["summary"], listed["hurt"]) == (WORDS, ["lab/nightly cannot start"])
    assert victims["remedy"]["proved"]
    assert (elsewhere["items"], elsewhere["anyHurt"]) == ([], True)


@pytest.mark.slow
@pytest.mark.parametrize("query", ["", "?since=2 Mar 2026 12:00&until=38", "?from=5&to=2999-01-01T00:00:00Z"])
def test_page_changes_has_a_mark_that_leads_to_the_operation(served, query):
    html = served.client.get(f"/ui/changes{query}", follow_redirects=True).text
    assert f"mei {WORDS} lab/nightly cannot start" in Page(html).text
    (link,) = re.findall(rf'<a href="([^"]+)" aria-label="[^"]*{WORDS}"', html)
    operation = Page(served.client.get(link).text)
    assert "kubectl label node n2" in operation.text
    assert f"/ui/log/{POSITION}?{urlsplit(link).query}".removesuffix("?") in operation.links
