"""Which changes make the policy gpu search again for a gang that has capacity, but no placement."""

import pytest
from msgspec.structs import replace

from ganger.domain import events as ev
from ganger.domain.cycle import decide
from ganger.domain.kube.times import SECOND
from ganger.domain.reducer import fold
from ganger.domain.scheduling import tree_fit
from ganger.domain.scheduling.search import steps
from ganger.domain.state.snapshots.codec import decode_state, encode_state
from ganger.domain.state.state import State
from ganger.testing import assert_replays
from ganger.testing.manifests import group, node, pod
from support.objects.gpu_cluster import GpuCluster, job, nodes

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def rule(kind, app):
    return {kind: {REQUIRED: [{"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": "rack"}]}}


def gang(*, near=None, **spec):
    """Three Pods of different sizes, each of which wants a rack to itself."""
    affinity = rule("podAntiAffinity", "gang") | (rule("podAffinity", near) if near else {})
    pods = (
        pod(
            f"gang-{cpu}",
            group="gang",
            gpu=1,
            cpu=str(cpu),
            labels={"app": "gang"},
            affinity=affinity,
            **spec,
        )
        for cpu in (1, 2, 3)
    )
    return [group("gang", 3), *pods]


def small(name="small", **spec):
    return [pod(name, **{"cpu": "100m", "restartPolicy": "Never", **spec})]


@pytest.fixture
def searches(monkeypatch):
    made = []
    monkeypatch.setattr(tree_fit, "Steps", lambda *size: made.append(size) or steps.Steps(*size))
    return made


@pytest.fixture
def stopped(monkeypatch):
    monkeypatch.setattr(steps, "_BASE_STEPS", 1)
    monkeypatch.setattr(steps, "_STEPS_PER_OBJECT", 0)


@pytest.fixture(params=["finished", "stopped"])
def any_search(request):
    if request.param == "stopped":
        request.getfixturevalue("stopped")


def stopped_at(cluster):
    attempts = [each for each in cluster.told(ev.GroupAttempted) if each.search_stopped]
    return [(each.at - attempts[0].at) // SECOND for each in attempts]


def come_and_go(cluster, name, **spec):
    cluster.apply(small(name, **spec))
    cluster.decide()
    assert cluster.node_of(name)
    cluster.now += 100 * SECOND
    cluster.run_kubelet_and_controllers().decide()
    cluster.delete("Pod", f"default/{name}", grace=0)
    cluster.now += 100 * SECOND
    cluster.decide()


@pytest.mark.usefixtures("any_search")
@pytest.mark.parametrize(
    "spec",
    [
        pytest.param({}, id="plain"),
        pytest.param({"affinity": rule("podAffinity", "small"), "labels": {"app": "small"}}, id="with rules"),
    ],
)
def test_unrelated_pod_causes_no_search(searches, spec):
    cluster = GpuCluster(*nodes(4, per_rack=2)).submit(gang())
    searches.clear()
    come_and_go(cluster, "small", **spec)
    assert (searches, cluster.attempts("gang")) == ([], 1)


@pytest.mark.usefixtures("stopped")
def test_a_gang_with_a_succeeded_member_causes_no_search(searches):
    cluster = GpuCluster(*nodes(4, per_rack=2)).submit(
        [group("done", 2), *small("done-0", group="done"), *job("done-1", 0, runs=1, group="done")]
    )
    cluster.run(10).submit(gang()).run(100)
    assert cluster.state.gpu.vacancies
    searches.clear()
    come_and_go(cluster, "small")
    assert searches == []


@pytest.mark.usefixtures("stopped")
def test_unrelated_pod_does_not_cancel_a_coming_hold():
    third = node("third", gpu=8, labels={"rack": "r2"})
    cluster = GpuCluster(*nodes(4, per_rack=2), third, holdAfter="1m")
    cluster.submit(job("other", 8, node="third", activeDeadlineSeconds=3000), gang()).run(100)
    assert not cluster.held()
    assert "third" in cluster.submit(small(node="n0")).run(2700).held()["gang"]


def relabel(cluster):
    manifest = cluster.stored("Pod", "default/other")
    manifest["metadata"]["labels"] = {}
    cluster.apply(manifest)


def delete(cluster):
    cluster.delete("Pod", "default/other", grace=0)


def two_racks_and_one_node(**size):
    third = node("third", **{"cpu": "64", "gpu": 8, **size}, labels={"rack": "r2"})
    return GpuCluster(*nodes(4, per_rack=2), third, holdAfter="never")


@pytest.mark.usefixtures("any_search")
@pytest.mark.parametrize(
    ("other", "size", "change"),
    [
        pytest.param({"gpu": 8}, {}, delete, id="GPUs are freed"),
        pytest.param({"cpu": "63500m"}, {}, delete, id="cpu is freed"),
        pytest.param({}, {"pods": "1"}, delete, id="a place for a Pod is freed"),
        pytest.param({"labels": {"app": "gang"}}, {}, delete, id="a Pod that it avoids leaves"),
        pytest.param({"labels": {"app": "gang"}}, {}, relabel, id="a Pod that it avoids changes its labels"),
        pytest.param(
            {"affinity": rule("podAntiAffinity", "gang")}, {}, delete, id="a Pod that avoids it leaves"
        ),
        pytest.param(
            {"gpu": 8}, {}, lambda c: c.apply(node("new", gpu=1, labels={"rack": "r3"})), id="a node is added"
        ),
    ],
)
def test_gang_starts_after_a_change_that_makes_room(other, size, change):
    cluster = two_racks_and_one_node(**size).submit(small("other", node="third", **other), gang()).run(100)
    assert not cluster.nodes_of("gang")
    change(cluster)
    assert len(cluster.run(0).nodes_of("gang")) == 3


@pytest.mark.usefixtures("any_search")
def test_gang_starts_after_a_pod_arrives_that_its_affinity_needs():
    caches = [small(f"cache-{on}", node=on, labels={"app": "cache"}) for on in ("n0", "n2", "third")]
    cluster = two_racks_and_one_node().submit(*caches[:2], gang(near="cache")).run(100)
    assert not cluster.nodes_of("gang")
    assert len(cluster.submit(caches[2]).nodes_of("gang")) == 3


def test_gang_starts_after_a_pod_fills_the_node_that_misled_its_first_pod():
    """Equal Pods with one affinity are not searched for, so even less capacity can help them."""
    hosts = [node(f"n{gpus}", gpu=gpus, labels={"rack": f"r{gpus}", "zone": "z"}) for gpus in (1, 2)]
    in_one_zone = {"schedulingConstraints": {"topology": [{"key": "zone"}]}}
    pair = job(
        "pair", 1, 2, of_group=in_one_zone, labels={"app": "pair"}, affinity=rule("podAffinity", "pair")
    )
    cluster = GpuCluster(*hosts).submit(pair)
    assert cluster.submit(small(gpu=1, node="n1")).nodes_of("pair") == ["n2", "n2"]


def cluster_that_keeps_the_third_rack():
    """The only GPUs of that rack are kept for a member that another gang has lost."""
    cluster = two_racks_and_one_node(gpu=1)
    cluster.apply(node("far", gpu=1, labels={"rack": "r0"}))
    keeper, first, second = job("keeper", 1, 2)
    first["spec"]["nodeName"], second["spec"]["nodeName"] = "third", "far"
    cluster.submit([keeper, first, second]).end("keeper-0")
    assert cluster.held() == {"keeper": ("third",)}
    return cluster


@pytest.mark.usefixtures("any_search")
def test_gang_starts_when_a_reservation_expires():
    cluster = cluster_that_keeps_the_third_rack().submit(gang()).run(119)
    assert not cluster.nodes_of("gang")
    assert len(cluster.run(2).nodes_of("gang")) == 3


@pytest.mark.usefixtures("any_search")
def test_gang_starts_when_an_event_ends_a_reservation():
    cluster = cluster_that_keeps_the_third_rack().submit(gang()).run(30)
    cluster.submit([pod("keeper-2", group="keeper", gpu=1, nodeSelector={"rack": "r1"})])
    assert len(cluster.nodes_of("gang")) == 3


@pytest.mark.usefixtures("stopped")
@pytest.mark.parametrize("hold_after", ["0s", "1m"])
def test_gang_whose_search_stopped_gets_a_hold(hold_after):
    third = node("third", gpu=8, labels={"rack": "r2"})
    cluster = GpuCluster(*nodes(4, per_rack=2), third, holdAfter=hold_after, holdFactor=0)
    cluster.submit(job("other", 8, node="third", runs=1000), gang()).run(60)
    assert "third" in cluster.held()["gang"]
    assert len(cluster.run(1000).nodes_of("gang")) == 3


@pytest.mark.usefixtures("stopped")
def test_backoff_doubles_and_follows_from_the_log():
    cluster = GpuCluster(*nodes(4, per_rack=2), holdAfter="never").submit(gang())
    for second in range(16):
        cluster.apply(node(f"new-{second}", gpu=8, labels={"rack": "r0"}))
        restored = decode_state(encode_state(cluster.state))
        cluster.now += SECOND
        assert decide(restored, cluster.now) == decide(cluster.state, cluster.now)
        cluster.run(0)
    assert stopped_at(cluster.settle()) == [0, 1, 3, 7, 15, 31]
    assert_replays(cluster.events)


@pytest.mark.usefixtures("stopped")
def test_first_stopped_search_is_logged_if_the_gang_lacked_capacity_before():
    cluster = GpuCluster(holdAfter="never").submit(gang())
    cluster.submit(nodes(4, per_rack=2)).settle()
    assert [each.search_stopped for each in cluster.told(ev.GroupAttempted)] == [False, True]


@pytest.mark.usefixtures("stopped")
def test_stopped_search_of_earlier_rules_has_no_backoff():
    def as_before(event):
        if not isinstance(event.payload, ev.GroupAttempted):
            return event
        return replace(event, payload=replace(event.payload, scheduler="ganger 0.9.0, rules 11"))

    cluster = GpuCluster(*nodes(4, per_rack=2)).submit(gang())
    state = fold(State(), map(as_before, cluster.events))
    assert state.queue.entities["PodGroup/default/gang"].due_us == cluster.now
    assert decide(state, cluster.now).attempt.search_stopped
