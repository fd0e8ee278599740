"""ganger's terms for a gang do not change its PodGroup: each view shows the object as the cluster has it."""

import json

import pytest

from ganger.api.pages.lists import list_gangs
from ganger.audit.periods.job_needs import RelevantChanges
from ganger.domain import events as ev
from ganger.domain.kube.kinds import POD_GROUP
from ganger.history.change_ranges import ChangeRanges
from ganger.history.changes import ChangeReader
from support.commands.cli_world import Ganger
from tests.schedule.test_gang_terms import RACK, REQUIRED, Gang
from tests.schedule.test_rules import stored_cluster

LOWERED = "is scheduled by ganger with a lower minimum of 2"


@pytest.fixture
def ask(sqlite_store, capsys, monkeypatch):
    return lambda *words: Ganger(capsys, monkeypatch)("--store", str(sqlite_store.url), *words).unwrapped


def last_pods_of_a_job(way):
    """Of 6 completions, 4 have succeeded. The gang's object still has the minimum 4."""
    world = Gang(way)
    world.see(world.job(6, 0), *world.pods("a", on="n"))
    before = world.state.position
    world.see(*world.pods("a", on="n", phase="Succeeded"), world.job(6, 4), *world.pods("b", 2))
    assert world.run() == ["b0", "b1"]
    return world, before


@pytest.mark.parametrize("way", ["native", "Volcano"])
def test_lower_minimum_is_shown_as_what_ganger_did(way, sqlite_store, ask):
    world, before = last_pods_of_a_job(way)
    cluster = stored_cluster(world, sqlite_store)
    payloads = [each for batch in world.log for each in batch]
    logged = [json.loads(bytes(each.object)) for each in payloads if ev.kind_of(each) == "PodGroup"]
    watched = [each.after for each in ChangeReader(cluster, 0).read(1000) if each.kind == "PodGroup"]
    (listed,) = json.loads(ask("get", "podgroups", "-o", "json"))["items"]
    for each in (*logged, *watched, listed, json.loads(ask("get", "podgroup", "g", "-o", "json"))):
        assert each["spec"]["schedulingPolicy"] == {"gang": {"minCount": 4}}
    for view in (
        ["history", "podgroup/g"],
        ["history", "podgroup/g", "--story"],
        ["diff", "--since", str(before)],
    ):
        text = ask(*view)
        assert LOWERED in text
        assert "minCount of 4 to" not in text
    page = list_gangs(cluster, cluster.state, POD_GROUP, world.now, only="", after="", limit=9, sees=bool)
    assert "minCount 4" in page.rows[0].cells
    changes = json.loads(ask("diff", "--since", str(before), "-o", "json"))["objects"]
    assert "minCount" not in [field["field"] for each in changes for field in each.get("fields", ())]


def test_topology_that_pods_require_is_not_written_into_their_group(sqlite_store, ask):
    world = Gang("native", gpus=0)
    world.add_racks(a1=2, b1=2, b2=2)
    world.see(*world.pods("p", annotations={REQUIRED: RACK}))
    assert world.nodes_after_a_run() == ["b1", "b1", "b2", "b2"]
    stored_cluster(world, sqlite_store)
    assert "schedulingConstraints" not in json.loads(ask("get", "podgroup", "g", "-o", "json"))["spec"]
    assert f"is kept by ganger within one {RACK}" in ask("history", "podgroup/g")


def test_terms_outlast_a_change_of_the_object_and_end_with_their_cause(sqlite_store, ask):
    world, _ = last_pods_of_a_job("native")
    group = next(each for batch in world.log for each in batch if isinstance(each, ev.PodGroupAdded))
    changed = json.loads(bytes(group.object))
    changed["spec"]["schedulingPolicy"]["gang"]["minCount"] = 3
    world.see(changed)
    assert world.state.groups["default/g"].min_count == 2
    world.see(*world.pods("a"), *world.pods("b", 2), change="DELETED")
    world.see(world.job(6, 0, name="next"), *world.pods("c", 2, owner="next"))
    assert world.run() == []
    stored_cluster(world, sqlite_store)
    history = ask("history", "podgroup/g")
    assert "went from a minCount of 4 to 3" in history
    assert "with its own minimum again" in history


def test_the_needs_of_a_job_follow_the_terms_of_its_gang(sqlite_store):
    world = Gang("native", gpus=0)
    world.see(*world.pods("p", annotations={REQUIRED: RACK}))
    cluster = stored_cluster(world, sqlite_store)
    of_group = [each for each in cluster.log.read() if each.type.startswith("Pod")]
    changes = RelevantChanges("default", of_group, ChangeRanges(cluster, cluster.position))
    with_terms = cluster.state.groups["default/g"].manifest
    before, after = (changes.needs_at(each).rules for each in (with_terms - 1, with_terms))
    assert before != after
