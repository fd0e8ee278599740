"""The page Log has the rows of `replay --steps`. An object's page has its manifest."""

import html
import json
import re

import pytest
import yaml

from ganger.domain.kube.kinds import NODE
from ganger.domain.state.state import State
from ganger.replay.steps import LogView, fold_steps
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.testing.manifests import group_with_pods
from support.objects.build import node
from support.objects.two_tenants import secrets_of, simulate
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.tokens import bearer, require_tokens


def rows_of(text):
    return [Page(row).text for row in re.findall(r"<tr id=.*?</tr>", text, re.DOTALL)]


def follow(api, url, relation, **options):
    """Return the pages to which the links of one direction lead."""
    text = api.client.get(url, **options).raise_for_status().text
    link = re.search(rf'rel="{relation}" href="([^"]+)"', text)
    return [text, *(follow(api, html.unescape(link[1]), relation, **options) if link else ())]


def test_pages_have_each_step_once_in_both_directions_without_deciding(api, monkeypatch):
    simulate(api)
    monkeypatch.setattr("ganger.api.pages.log.STEPS_PER_PAGE", 7)
    monkeypatch.setattr("ganger.replay.decision_replayer.decide", None)
    forward = follow(api, "/ui/log?after=0", "next")
    rows = [row for page in forward for row in rows_of(page)]
    assert len(forward) > 2
    assert rows == [row for page in reversed(follow(api, "/ui/log", "prev")) for row in rows_of(page)]
    log = api.served.cluster.log
    for row, step in zip(rows, fold_steps(State(), log.read(), LogView(log.get)), strict=True):
        assert all(line in row for line in (*step.happened, *step.effect_lines))
        assert f'href="/ui?at={step.last_position}"' in "".join(forward)


def test_past_page_ends_with_the_whole_batch_of_its_moment(api):
    api.served.requests.cluster.apply([node("n"), *group_with_pods("g", 2, [1, 1])])
    api.settle()
    (row,) = rows_of(api.client.get("/ui/log?at=2").text)
    assert row.endswith("default/g: quorum met, queued")


def test_tenant_sees_only_own_events_and_effects(api, tmp_path):
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]})
    simulate(api)
    cluster = api.served.requests.cluster
    cluster.apply(
        [each for name in "abcde" for each in group_with_pods(f"zz{name}", 1, [900], namespace="zzteam")]
    )
    cluster.apply(group_with_pods("huge", 1, [900]))
    api.settle()
    cluster.apply([node("large", cpu="1000")])
    pages = follow(api, "/ui/log?after=0", "next", headers=bearer("ada"))
    assert not secrets_of(api).search("".join(pages))
    rows = [row for page in pages for row in rows_of(page)]
    assert any(row.endswith("10 events that you may not see") for row in rows)
    assert "default/huge" in rows[-1]
    assert "another namespace" not in rows[-1]


@pytest.mark.parametrize(("query", "code"), [("after=9", 410), ("before=-1", 400), ("after=0&before=2", 400)])
def test_bad_position_gets_an_error_page(api, query, code):
    api.served.requests.cluster.apply([node("n")])
    assert api.client.get(f"/ui/log?{query}").status_code == code


def test_empty_log_says_so(api):
    assert "There are no events yet." in api.client.get("/ui/log").text


def test_event_leads_to_its_neighbours_and_to_its_step(api):
    api.served.requests.cluster.apply([node("a"), node("b"), node("c")])
    pages = follow(api, "/ui/log/1", "next")
    assert [re.search(r"Node (\w) created", page)[1] for page in pages] == ["a", "b", "c"]
    assert follow(api, "/ui/log/3", "prev") == pages[::-1]
    assert "/ui/log?after=0#step-1" in Page(pages[2]).links


def test_manifest_is_that_of_the_moment_of_the_page(api):
    cluster = api.served.requests.cluster
    cluster.apply([node("n", labels={"pool": "old"})])
    cluster.apply([node("n", labels={"pool": "new"})])
    assert "pool: new" in Page(api.client.get("/ui/nodes/n").text).text
    cluster.delete([(NODE, "n")])
    assert "pool: old" in Page(api.client.get("/ui/nodes/n?at=1").text).text
    assert "Manifest" not in Page(api.client.get("/ui/nodes/n").text).text


def test_manifests_of_a_job_and_its_workload_are_those_of_the_cluster(api):
    dump = REPO / "examples/clusters/kueue-lent.json"
    cluster = api.served.requests.cluster
    with open_file_source(dump, dump.name, ReadTally()) as source:
        write_sources_to_log(cluster, cluster.clock, [source])
    for kind, plural in (("Job", "jobs"), ("Workload", "podgroups"), ("LocalQueue", "localqueues")):
        saved = next(each for each in json.loads(dump.read_text())["items"] if each["kind"] == kind)
        page = api.client.get(
            "/ui/namespaces/{namespace}/{0}/{name}".format(plural, **saved["metadata"])
        ).text
        shown = yaml.safe_load(html.unescape(re.search(r'(?s)class="manifest".*?>(.*?)</pre>', page)[1]))
        assert (shown["kind"], shown["metadata"]["name"]) == (kind, saved["metadata"]["name"])
        assert shown.keys() <= saved.keys()
