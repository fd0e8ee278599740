"""The list of ganger's decisions."""

from ganger.advising.logged_advice import newest_decisions
from ganger.store.log_reader import ATTEMPT, LogReader
from support.running.binding_world import BindingWorld


def test_newest_decisions_of_a_scheduler_are_its_latest_attempt_events(store):
    world = BindingWorld(LogReader(store, "default"), {"n": 1})
    for name in "abc":
        world.add_pod(name)
        world.settle()
    every = list(world.log.events_of_type(ATTEMPT, newest_first=True))
    assert len(every) == 3
    assert list(newest_decisions(world.cluster, until=None)) == every
