"""An index that follows its State has what a new index has."""

import pytest

from ganger.domain.reducer import fold
from ganger.interpreting.workloads.jobs.owner_lookup import OwnerLookup
from ganger.interpreting.workloads.jobs.ownership import (
    keep_ownership_indexes,
    namespaces_in,
    ownership_index_for,
)
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, group, node, pod
from support.running.observed import observed, recorded


def contents(state, makers):
    """The records are compared by identity: an index must not keep a Pod that its State has replaced."""
    found = {}
    for namespace in namespaces_in(state):
        index = ownership_index_for(state, makers, namespace)
        found[namespace] = (
            {key: list(map(id, pods)) for key, pods in index.members.items()},
            {subject: [each.ref for each in job.owner_chain] for subject, job in index.node_of.items()},
            {ref: {(each.subject, each.manifest) for each in job.records} for ref, job in index.jobs.items()},
        )
    return found


@pytest.mark.parametrize("name", ["jobset/no-room-for-one", "kai/gang-fits"])
def test_followed_index_equals_a_new_one_at_each_position(tmp_path, name):
    with observed(tmp_path, recorded(name)) as cluster:
        check_each_position(cluster)


def check_each_position(cluster):
    makers, state = OwnerLookup.for_cluster(cluster), cluster.state_at(0)
    keep_ownership_indexes(state, makers)
    for event in cluster.read_events(0, cluster.position):
        fold(state, [event])
        followed = contents(state, makers)
        assert followed == contents(state.fork(), makers), event.position


def test_arrivals_and_rejections_keep_the_index(sqlite_store):
    cluster = Cluster.open(sqlite_store, "default", clock=VirtualClock(VIRTUAL_START_US))
    cluster.apply([node("n1", cpu="1"), pod("first", cpu="2")])
    makers, state = OwnerLookup.for_cluster(cluster), cluster.state_at(cluster.position)
    keep_ownership_indexes(state, makers)
    index = ownership_index_for(state, makers, "default")
    for name in "abc":
        cluster.apply([group(name, 1), pod(name, cpu="2", group=name)])
        Worker(cluster).advance(cluster.clock, cluster.clock.now() + 1)

    fold(state, cluster.read_events(state.position, cluster.position))

    assert ownership_index_for(state, makers, "default") is index
    assert sorted(index.members) == ["default/a", "default/b", "default/c"]
    check_each_position(cluster)
