"""`why` offers `releaseShortGangAfter` to a job whose nodes are used by a gang below its minimum."""

import pytest

from ganger.cli.text.why import render_why
from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND
from ganger.store.log_reader import LogReader
from ganger.why.question import why
from support.real_cluster.cluster import gang_labels
from support.running.binding_world import BindingWorld

OFFER = (
    "releaseShortGangAfter: 30m in the scheduler's configuration, "
    "which evicts PodGroup short if it stays below its minimum"
)


def add_gang(world, name, size, priority=0):
    spec = {"restartPolicy": "Never", "priority": priority}
    for number in range(size):
        world.add_pod(f"{name}-{number}", spec, labels=gang_labels(name, size))
    world.settle()


@pytest.fixture
def ask(sqlite_store):
    """Ask about a gang that needs `size` of two nodes, after the gang on these nodes has lost a member."""

    def ask(policy, *, size=2, priority=0, loses_member=True, is_busy=False):
        world = BindingWorld(LogReader(sqlite_store, "real"), {"n0": 1, "n1": 1})
        world.commit([SchedulerConfigured(scheduler_names=("ganger",), gpu=policy)])
        add_gang(world, "short", 2)
        if loses_member:
            world.server.remove("Pod", "ns/short-1")
        world.run(turns=2, seconds=150)
        add_gang(world, "busy", int(is_busy))
        add_gang(world, "blocked", size, priority)
        return why(world.cluster, kind_named("PodGroup"), "ns/blocked", budget=SearchBudget(200))

    return ask


@pytest.mark.parametrize(("policy", "words"), [(GpuPolicy(), "set "), (None, "set policy: gpu and ")])
def test_setting_is_offered_and_tested_for_the_job_that_a_short_gang_blocks(ask, policy, words):
    told = ask(policy)
    (offer,) = (each for each in told.would_help if each.kind == "releaseShortGangs")
    assert (offer.change, offer.proved) == (words + OFFER, True)
    assert "releaseShortGangAfter" in render_why(told).plain


def test_setting_is_offered_if_the_job_also_waits_for_a_running_job(ask):
    told = ask(GpuPolicy(), is_busy=True)
    (offer,) = (each for each in told.would_help if each.kind == "releaseShortGangs")
    assert (offer.change, offer.proved, offer.then_waits) == ("set " + OFFER, False, True)


@pytest.mark.parametrize(
    ("policy", "situation"),
    [
        pytest.param(GpuPolicy(), {"loses_member": False}, id="the other gang is whole"),
        pytest.param(GpuPolicy(), {"priority": -1}, id="the other gang has a higher priority"),
        pytest.param(GpuPolicy(), {"size": 3}, id="the nodes are too few anyway"),
        pytest.param(GpuPolicy(), {"size": 1}, id="the lost member's node is enough"),
        pytest.param(GpuPolicy(release_short_gang_after_us=7200 * SECOND), {}, id="it is set"),
    ],
)
def test_setting_is_not_offered_where_it_would_not_be_what_starts_the_job(ask, policy, situation):
    told = ask(policy, **situation)
    assert "releaseShortGangs" not in [each.kind for each in told.would_help]
