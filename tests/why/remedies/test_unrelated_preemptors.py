"""What another waiting job evicts anyway is neither the effect nor the harm of a remedy."""

import pytest

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.events import SchedulerConfigured
from ganger.store.log_reader import LogReader
from ganger.testing.manifests import node, pod
from ganger.trial.trial import Trial
from ganger.why.remedies.job_search import try_preempt_others
from support.questions.remedies import changes_on
from support.running.binding_world import BindingWorld
from support.running.observed import added, observed


def in_pool(name):
    made = node(name, gpu=8)
    made["metadata"]["labels"] = {"pool": name}
    return made


def running(name, on, scheduler="default-scheduler", priority=0):
    made = pod(name, gpu=8, node=on, priority=priority, schedulerName=scheduler)
    return made | {"status": {"phase": "Running"}}


def waiting(name, pool, priority):
    return pod(name, gpu=8, priority=priority, schedulerName="ganger", nodeSelector={"pool": pool})


@pytest.fixture
def flag_for(sqlite_store):
    """The remedy for a job in pool b, while a job of a higher priority waits for the flag in pool a."""

    def remedy(in_the_way, *, is_ending=False):
        world = BindingWorld(LogReader(sqlite_store, "real"), {}, evicts_others=False)
        world.commit([SchedulerConfigured(scheduler_names=("ganger",))])
        for each in (in_pool("a"), in_pool("b"), running("far", "a"), in_the_way):
            world.server.put(each)
        if is_ending:
            world.server.delete_pod("default/near")
        for each in (waiting("other", "a", 100), waiting("own", "b", 10)):
            world.server.put(each)
        world.settle()
        trial = Trial(world.cluster, world.state, world.state.at)
        return try_preempt_others(trial, "Pod", "default/own", SearchBudget(200))

    return remedy


def test_preempt_others_remedy_lists_only_victims_of_this_job(flag_for):
    assert flag_for(running("near", "b")).evicts == ("default/near",)


def test_preempt_others_remedy_is_omitted_if_job_starts_without_it(flag_for):
    assert flag_for(running("near", "b", priority=50), is_ending=True) is None


def test_no_remedy_is_blamed_for_victims_of_another_preemptor(tmp_path):
    busy = running("far", "a", "ganger"), running("near", "b", "ganger", priority=50)
    objects = in_pool("a"), in_pool("b"), *busy, waiting("other", "a", 100), waiting("own", "b", 10)
    with observed(tmp_path, added(*objects), listed=True) as cluster:
        trial = Trial(cluster, cluster.state, cluster.state.at)
        trial = trial.apply_events(
            cluster.state.observed.scheduler_change_events(("ganger",), evicts_others=False)
        )
        changes = changes_on(trial, "Pod", "default/own", SearchBudget(200)).changes
    evicts = {each.kind.json_name: each.evicts for each in changes}
    assert evicts["delete"] == ()
    assert not any("default/far" in each for each in evicts.values())
