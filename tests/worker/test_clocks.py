"""The time of a cluster, whatever the clock of the machine does."""

from dataclasses import dataclass

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.times import SECOND
from ganger.store.engine import Store
from ganger.worker.clocks import SystemClock, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US, node, pod

DAY = 86_400 * SECOND


@dataclass
class Machine:
    """A machine on which `seconds` have passed since it started; its date can be set."""

    wall: int = VIRTUAL_START_US
    steady: int = 0

    def clock(self) -> SystemClock:
        return SystemClock(wall=lambda: self.wall, steady=lambda: self.steady)

    def run(self, us: int) -> None:
        self.wall += us
        self.steady += us


def test_the_clock_of_this_machine_goes_forward() -> None:
    clock = SystemClock()
    assert VIRTUAL_START_US < clock.now() <= clock.now()


def test_a_virtual_clock_stands_still_until_moved_and_never_goes_back() -> None:
    clock = VirtualClock(VIRTUAL_START_US)
    assert clock.now() == clock.now() == VIRTUAL_START_US
    clock.advance_to(VIRTUAL_START_US + 5)
    clock.advance_to(VIRTUAL_START_US + 3)
    assert clock.now() == VIRTUAL_START_US + 5


@given(
    st.lists(
        st.one_of(
            st.tuples(st.just("run"), st.integers(0, DAY)),
            st.tuples(st.just("set the date"), st.integers(VIRTUAL_START_US - DAY, VIRTUAL_START_US + DAY)),
            st.tuples(st.just("an event of"), st.integers(VIRTUAL_START_US - DAY, VIRTUAL_START_US + DAY)),
        )
    )
)
def test_clock_is_later_of_wall_time_and_newest_event_plus_elapsed(steps: list[tuple[str, int]]) -> None:
    machine = Machine()
    clock = machine.clock()
    events = []
    for what, value in steps:
        match what:
            case "run":
                machine.run(value)
            case "set the date":
                machine.wall = value
            case _:
                clock.advance_to(value)
                events.append(value - machine.steady)
        assert clock.now() == max([machine.wall, *(event + machine.steady for event in events)])


@pytest.mark.parametrize(
    "wrong", [pytest.param(30 * DAY, id="30 days ahead"), pytest.param(-30 * DAY, id="30 days behind")]
)
def test_a_backoff_ends_whatever_the_date_was_when_it_began(sqlite_store: Store, wrong: int) -> None:
    """The machine that wrote the log had another date than the one that goes on with it."""
    before = Machine(wall=VIRTUAL_START_US + wrong)
    cluster = Cluster.open(sqlite_store, "c", clock=before.clock())
    cluster.apply([node("small", cpu="1"), pod("p", cpu="8")])
    assert Worker(cluster).step()

    after = Machine()
    cluster = Cluster.open(sqlite_store, "c", clock=after.clock())
    worker = Worker(cluster)
    cluster.apply([node("large", cpu="8")])
    for _ in range(60):
        after.run(SECOND)
        while worker.step():
            pass
    assert cluster.state.pods["default/p"].node == "large"
    times = [event.at for event in cluster.log.read()]
    assert times == sorted(times)
    assert cluster.clock.now() == max(VIRTUAL_START_US, VIRTUAL_START_US + wrong) + 60 * SECOND
