"""A kubelet's last delete does not make a Pod stuck."""

from ganger.domain.events import SchedulerConfigured
from ganger.domain.kube.policy import GpuPolicy
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.state.gpu.stuck_pods import new_stuck_events
from ganger.schedule.scheduler import REMOVED_WITHIN_US, StuckPods
from support.objects.build import VIRTUAL_START_US
from tests.schedule.test_rules import SchedulerWorld, pod


def terminating(grace):
    """It was told to stop five minutes ago."""
    made = pod("victim")
    made["spec"]["nodeName"] = "n"
    ends = rfc3339(VIRTUAL_START_US + (grace - 300) * SECOND)
    made["metadata"] |= {"deletionTimestamp": ends, "deletionGracePeriodSeconds": grace}
    return made


def world_with(*graces):
    world = SchedulerWorld()
    world.add(SchedulerConfigured(gpu=GpuPolicy()))
    world.see(*map(terminating, graces))
    return world


def test_a_pod_whose_grace_period_drops_to_0_is_stuck_only_if_it_stays():
    assert new_stuck_events(world_with(600).state, VIRTUAL_START_US) == []
    state, stuck = world_with(600, 0).state, StuckPods()
    assert new_stuck_events(state, VIRTUAL_START_US)
    assert stuck.newly_stuck_events(state, VIRTUAL_START_US) == []
    assert stuck.newly_stuck_events(state, VIRTUAL_START_US + REMOVED_WITHIN_US) == new_stuck_events(
        state, VIRTUAL_START_US
    )


def test_a_pod_that_outlasts_its_grace_period_is_stuck_at_once():
    (stuck,) = StuckPods().newly_stuck_events(world_with(30).state, VIRTUAL_START_US)
    assert stuck.pod == "default/victim"
