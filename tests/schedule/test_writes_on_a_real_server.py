"""`ganger schedule` writes only to what is its own, and no faster than the API server allows."""

import subprocess
from contextlib import ExitStack
from itertools import pairwise

import pytest

from ganger.testing.manifests import node, pod, priority_class
from support.api_servers.real_api_server import needs_assets, wait_until
from support.commands.serving import GANGER
from support.real_cluster.cluster import condition_of, gang_labels, is_unschedulable, node_of, shared_cluster
from support.real_cluster.gateway import Refusal

pytestmark = needs_assets

DISRUPTION = "DisruptionTarget"


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with shared_cluster(tmp_path_factory.mktemp("real")) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def gateway(shared):
    with shared.behind_a_gateway() as gateway:
        yield gateway


@pytest.fixture(scope="module")
def restart(shared, gateway):
    """A scheduler runs. This replaces it."""
    store = str(shared.folder / "ganger.db")
    with ExitStack() as stack:

        def restart():
            stack.close()
            stack.enter_context(shared.ganger(store))

        restart()
        yield restart
    assert "Traceback" not in shared.notes()
    replay = subprocess.run([GANGER, "--store", store, "replay"], capture_output=True, text=True, check=False)
    assert replay.returncode == 0, replay.stdout + replay.stderr


@pytest.fixture
def cluster(shared, gateway, restart):
    gateway.writes.clear()
    shared.create(node("n", gpu=4))
    yield shared
    gateway.refuse = lambda _: None
    shared.clear()


def ganger_pod(name, **spec):
    return pod(name, schedulerName="ganger", **spec)


def await_bound(cluster, *names):
    return cluster.wait_for(lambda pods: all(node_of(pods[each]) for each in names), f"{names} are bound")


def disrupt(cluster, name, status, reason):
    condition = {"type": DISRUPTION, "status": status, "reason": reason, "message": "other: says so"}
    cluster.patch("Pod", f"{name}/status", {"status": {"conditions": [condition]}})


def times_of(gateway, path_end):
    return [each.at_s for each in gateway.writes if each.path.endswith(path_end)]


def test_foreign_disruption_conditions_are_untouched_even_after_restart(cluster, gateway, restart):
    said = {
        "drained": ("True", "EvictionByEvictionAPI"),
        "reset": ("False", ""),
        "their-victim": ("True", "PreemptionByScheduler"),
        "their-shutdown": ("True", "TerminationByKubelet"),
    }
    cluster.create(*(pod(name, nodeName="n") if "their" in name else ganger_pod(name) for name in said))
    await_bound(cluster, *said)
    gateway.writes.clear()
    for name, words in said.items():
        disrupt(cluster, name, *words)
    cluster.create(ganger_pod("later"))
    await_bound(cluster, "later")
    restart()
    cluster.create(ganger_pod("last"))
    pods = await_bound(cluster, "last")
    assert {each.pod for each in gateway.writes} - {None} == {"later", "last"}
    assert {name: condition_of(pods[name], DISRUPTION)["status"] for name in said} == {
        name: status for name, (status, _) in said.items()
    }
    wait_until(gateway.rests, "the writes end")


def test_cancelled_preemption_resets_own_condition_but_not_that_of_a_drain(cluster, gateway):
    cluster.create(priority_class("high", 10), ganger_pod("low", gpu=2), ganger_pod("drained", gpu=2))
    await_bound(cluster, "low", "drained")
    disrupt(cluster, "drained", "True", "EvictionByEvictionAPI")
    gateway.refuse = lambda write: Refusal(403) if write.method == "DELETE" else None
    cluster.create(ganger_pod("high", gpu=4, priorityClassName="high"))
    wait_until(lambda: times_of(gateway, "/low") and times_of(gateway, "/drained"), "deletions are refused")
    cluster.delete("Pod", "high")
    pods = cluster.wait_for(
        lambda pods: condition_of(pods["low"], DISRUPTION)["status"] == "False", "the victim is spared"
    )
    assert condition_of(pods["drained"], DISRUPTION)["reason"] == "EvictionByEvictionAPI"
    wait_until(gateway.rests, "the writes end")
    assert len(times_of(gateway, "/low/status")) == 2
    assert condition_of(cluster.objects("Pod")["drained"], DISRUPTION)["reason"] == "EvictionByEvictionAPI"


@pytest.mark.parametrize("code", [429, 503])
def test_binding_status_and_delete_requests_honour_retry_after(cluster, gateway, code):
    cluster.create(priority_class("high", 10), ganger_pod("low", gpu=4))
    await_bound(cluster, "low")
    wait_until(lambda: times_of(gateway, "/events"), "the binding has its Event")
    gateway.writes.clear()
    kinds = ("/fits/binding", "/big/status", "/low")

    def refuse_the_first(write):
        is_first = write.path.endswith(kinds) and len(times_of(gateway, write.path)) == 1
        return Refusal(code, retry_after_s=1) if is_first else None

    gateway.refuse = refuse_the_first
    cluster.create(
        ganger_pod("fits"), ganger_pod("big", gpu=9), ganger_pod("high", gpu=4, priorityClassName="high")
    )
    await_bound(cluster, "fits", "high")
    cluster.wait_for(lambda pods: is_unschedulable(pods["big"]), "a condition is written")
    pauses = {kind: next(b - a for a, b in pairwise(times_of(gateway, kind))) for kind in kinds}
    assert min(pauses.values()) >= 1, pauses


def test_binding_is_retried_through_http_500s_until_whole_gang_is_bound(cluster, gateway):
    def refuse_four(write):
        is_due = write.path.endswith("/g-1/binding") and len(times_of(gateway, write.path)) <= 4
        return Refusal(500) if is_due else None

    gateway.refuse = refuse_four
    cluster.create(*(ganger_pod(f"g-{each}", labels=gang_labels("g", 2)) for each in range(2)))
    await_bound(cluster, "g-0", "g-1")
    assert len(times_of(gateway, "/g-1/binding")) == 5
    assert len(times_of(gateway, "/g-1/binding?dryRun=All")) == 1
