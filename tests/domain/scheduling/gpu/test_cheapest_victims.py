"""Rule 6 of the policy gpu: the victims are chosen first."""

from typing import NamedTuple

import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from ganger.domain import events as ev
from ganger.domain.scheduling.gpu import cheapest_victims
from ganger.testing.manifests import budget, composite, node, priority_class, topology_constraint
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes
from support.suite.rounds import rounds

HOST = "kubernetes.io/hostname"
WHOLE = {"disruptionMode": {"all": {}}}


def running(name, gpus, places, *, minimum=None, foreign=True, priority=0, **spec):
    """A job with a Pod on each of the nodes `places`: a gang of labels, or a native one that goes whole."""
    ranked = {"priorityClassName": f"p{priority}"}
    made = job(
        name, gpus, len(places), minimum=minimum, foreign=foreign, of_group={} if foreign else WHOLE, **spec
    )
    for each in made:
        each["spec"].update(ranked)
    for member, place in zip(made[-len(places) :], places, strict=True):
        member["spec"]["nodeName"] = f"n{place}"
    return [priority_class(f"p{priority}", priority), *made]


def anti_affinity(app):
    terms = [{"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": HOST}]
    return {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}


def victims_of(cluster, preemptor):
    """The evicted Pods. They all go at once, and the preemptor starts on its nominated nodes."""
    cluster.submit(preemptor)
    victims = cluster.evicted()
    nominated = {each.pod: each.node for each in cluster.told(ev.PodNominated)}
    assert cluster.run(120).evicted() == victims
    assert {key: cluster.state.pods[key].node for key in nominated} == nominated
    return victims


@pytest.mark.parametrize("foreign", [True, False], ids=["labels", "native"])
def test_gang_that_lacks_one_node_preempts_pods_of_only_one_node(foreign):
    cluster = GpuCluster(*nodes(6)).submit(running("wide", 8, [0, 1, 2], foreign=foreign))
    cluster.submit(running("small", 2, [3] * 4, foreign=foreign))
    assert victims_of(cluster, job("vip", 8, 3, foreign=foreign, **HIGH)) == [f"small-{n}" for n in range(4)]
    assert cluster.nodes_of("vip") == ["n3", "n4", "n5"]


@pytest.mark.parametrize("pods", [1, 2])
@pytest.mark.parametrize(
    ("first", "second", "victim"),
    [
        pytest.param({"labels": {"app": "kept"}}, {"priority": 5}, "second", id="budget before priority"),
        pytest.param({"priority": 5, "gpus": 1}, {}, "second", id="priority before GPUs"),
        pytest.param({"gpus": 4}, {}, "first", id="GPUs before time"),
        pytest.param({}, {}, "second", id="less time run"),
    ],
)
def test_victims_are_ranked_by_pdb_then_priority_then_gpus_then_runtime(pods, first, second, victim):
    cluster = GpuCluster(*nodes(1 + pods), budget("kept", labels={"app": "kept"}, minAvailable=1))
    for place, (name, spec) in enumerate({"first": first, "second": second}.items()):
        cluster.submit(running(name, places=[place], **{"gpus": 8, **spec})).run(60)
    assert victims_of(cluster, job("vip", 8, pods, **HIGH)) == [victim]


@pytest.mark.parametrize(("allowed", "victim"), [(0, "large"), (1, "small")])
def test_pdb_protects_victim_only_if_it_allows_no_more_disruptions(allowed, victim):
    cluster = GpuCluster(*nodes(2), budget("kept", labels={"app": "kept"}, minAvailable=1 - allowed))
    cluster.submit(running("small", 4, [0], labels={"app": "kept"}), running("large", 8, [1])).run(60)
    assert victims_of(cluster, job("vip", 8, **HIGH)) == [victim]


def test_preemption_takes_only_members_above_minimum_from_elastic_gang():
    cluster = GpuCluster(*nodes(6)).submit(running("pair", 8, [4, 5])).run(60)
    cluster.submit(running("elastic", 8, [0, 1, 2, 3], minimum=3))
    assert victims_of(cluster, job("vip", 8, 3, **HIGH)) == ["elastic-0", "pair-0", "pair-1"]


@pytest.mark.parametrize("pods", [1, 2])
def test_nothing_is_evicted_where_terminating_pods_make_room(pods):
    cluster = GpuCluster(*nodes(4)).submit(running("small", 1, [0]))
    cluster.submit(running("ending", 8, [1, 2, 3], priority=5))
    for number in range(pods):
        cluster.delete("Pod", f"default/ending-{number}", grace=60)
    assert victims_of(cluster, job("vip", 8, pods, **HIGH)) == []
    assert cluster.told(ev.PodNominated)


def test_exhausted_victim_search_still_evicts_only_needed_pods(monkeypatch):
    monkeypatch.setattr(cheapest_victims, "_MOST_PLACEMENTS", 0)
    hosts = [node(f"n{n}", gpu=8, labels={HOST: f"n{n}"}) for n in range(4)]
    cluster = GpuCluster(*hosts).submit(*(running(f"j{n}", 1, [n], labels={"app": "a"}) for n in range(4)))
    assert len(victims_of(cluster, job("vip", 5, 2, affinity=anti_affinity("a"), **HIGH))) == 2


def test_sibling_groups_of_composite_preempt_in_different_racks():
    cluster = GpuCluster(*nodes(4, per_rack=2))
    for place, grace in enumerate([50, 50, 5, 5]):
        cluster.submit(running(f"j{place}", 8, [place], terminationGracePeriodSeconds=grace))
    below = {
        **topology_constraint("rack"),
        "parentCompositePodGroupName": "t",
        "workloadRef": {"workloadName": "job", "templateName": "t"},
    }
    groups = [each for name in "xy" for each in job(name, 8, 2, of_group=below, **HIGH)]
    assert len(victims_of(cluster, [composite("t", 1, **HIGH), *groups])) == 4


class Job(NamedTuple):
    gpus: int
    places: list[int]
    spare: int
    """How many members it has above its minimum."""
    priority: int
    app: str
    foreign: bool


@st.composite
def jobs(draw):
    free, found = [8] * 6, []
    for _ in range(draw(st.integers(5, 12))):
        gpus, places = draw(st.sampled_from([1, 2, 4, 8])), []
        for _ in range(draw(st.integers(1, 3))):
            if fitting := [place for place, left in enumerate(free) if left >= gpus]:
                places.append(draw(st.sampled_from(fitting)))
                free[places[-1]] -= gpus
        if places:
            foreign, app = draw(st.booleans()), draw(st.sampled_from(["plain", "noisy", "kept"]))
            spare = draw(st.integers(0, len(places) - 1)) if foreign else 0
            found.append(Job(gpus, places, spare, draw(st.integers(0, 2)), app, foreign))
    return found


@pytest.mark.slow
@settings(max_examples=rounds(30, full=100))
@given(
    jobs(),
    st.sampled_from([2, 4, 8]),
    st.integers(1, 3),
    st.sampled_from([None, "noisy", "vip"]),
    st.booleans(),
)
def test_preemption_victims_are_sufficient_and_each_is_necessary(others, gpus, lacking, avoided, in_one_rack):
    members = {
        f"j{number}" + (f"-{index}" if len(each.places) > 1 else ""): (each, place)
        for number, each in enumerate(others)
        for index, place in enumerate(each.places)
    }

    def room(gone):
        places = []
        for at in range(6):
            here = [each for name, (each, place) in members.items() if place == at and name not in gone]
            most = 0 if any(each.app == avoided for each in here) else 1 if avoided == "vip" else 8
            places.append(min((8 - sum(each.gpus for each in here)) // gpus, most))
        return max(sum(places[:3]), sum(places[3:])) if in_one_rack else sum(places)

    pods = min(room(()) + lacking, room(members))
    assume(pods > room(()))
    hosts = [node(f"n{n}", gpu=8, labels={HOST: f"n{n}", "rack": f"r{n // 3}"}) for n in range(6)]
    cluster = GpuCluster(*hosts, budget("kept", labels={"app": "kept"}, maxUnavailable=1))
    for number, (size, places, spare, priority, app, foreign) in enumerate(others):
        spec = {"minimum": len(places) - spare, "priority": priority, "labels": {"app": app}}
        cluster.apply(running(f"j{number}", size, places, foreign=foreign, **spec))
    spec = {"labels": {"app": "vip"}, **({"affinity": anti_affinity(avoided)} if avoided else {}), **HIGH}
    rack = {"schedulingConstraints": {"topology": [{"key": "rack"}]}} if in_one_rack else {}
    gone = set(victims_of(cluster.run(0), job("vip", gpus, pods, of_group=rack, **spec)))

    assert room(gone) >= pods
    for each in others:
        lost = {name for name in gone if members[name][0] is each}
        is_whole = len(lost) == len(each.places)
        assert is_whole or len(lost) <= each.spare, "a gang is left below its minimum"
        for spared in [lost] if is_whole else [{name} for name in lost]:
            assert room(gone - spared) < pods
    if all(each.app != "kept" for each in others):
        highest = max(members[name][0].priority for name in gone)
        assert room({name for name, (each, _) in members.items() if each.priority < highest}) < pods
