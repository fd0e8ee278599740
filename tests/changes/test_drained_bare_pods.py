"""Running Pods without a controller that are deleted from a cordoned node."""

import pytest

from ganger.changes.listing import list_changes
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.times import SECOND
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, group, node, pod

JOBS = {
    "Pod/default/notebook": [pod("notebook", gpu=1)],
    "PodGroup/default/g": [group("g", 2), pod("a", gpu=1, group="g"), pod("b", gpu=1, group="g")],
}


@pytest.mark.parametrize("job", JOBS)
@pytest.mark.parametrize(("cordoned", "is_hurt"), [("own", True), ("other", False)])
def test_deleted_pods_count_for_the_cordon_of_their_own_node(sqlite_store, job, cordoned, is_hurt):
    clock = VirtualClock(VIRTUAL_START_US)
    cluster = Cluster.open(sqlite_store, "default", clock=clock)

    def wait(seconds):
        Worker(cluster).advance(clock, clock.now() + seconds * SECOND)

    cluster.apply([node("own", gpu=8), *JOBS[job]])
    wait(60)
    cluster.apply([node("other", gpu=8)])
    wait(3600)
    cluster.apply([node(cordoned, gpu=8, unschedulable=True)])
    cluster.delete([(POD, key) for key in cluster.state.pods])
    wait(600)

    hurt = [each for operation in list_changes(cluster, None).operations for each in operation.hurt]
    assert [(each.job, each.harm) for each in hurt] == ([(job, "stopped")] if is_hurt else [])
