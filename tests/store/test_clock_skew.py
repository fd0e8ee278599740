"""A machine whose clock is far from the database's does not write, and says so."""

import pytest

from ganger.domain.kube.times import SECOND
from ganger.store.clock_skew import COMPARE_INTERVAL_US, ClockSkew
from ganger.store.engine import Store
from ganger.store.errors import ClockWrong
from ganger.store.log_reader import LogReader
from ganger.worker.clocks import SystemClock, VirtualClock, steady_us, wall_us
from ganger.worker.cluster import Cluster
from support.objects.build import node

MINUTE = 60 * SECOND
DAY = 24 * 60 * MINUTE


class Machine:
    """A clock that is `off` by so much, and one that nobody sets. Each question takes a second."""

    def __init__(self) -> None:
        self.off = 0
        self.time = 10 * DAY
        self.questions = 0

    def wall(self) -> int:
        return self.time + self.off

    def steady(self) -> int:
        return self.time - DAY

    def database(self) -> int:
        self.questions += 1
        self.time += SECOND
        return self.time - SECOND // 2


@pytest.mark.parametrize(
    ("off", "skew"),
    [
        (0, 0),
        (SECOND // 2, 0),
        (-SECOND // 2, 0),
        (3 * SECOND, 3 * SECOND),
        (-3 * SECOND, -3 * SECOND),
    ],
)
def test_query_round_trip_time_is_not_measured_as_clock_skew(off: int, skew: int) -> None:
    machine = Machine()
    machine.off = off
    assert ClockSkew(machine.database).measure_skew(machine.wall) == skew


@pytest.mark.parametrize(
    ("off", "said"),
    [
        (30 * DAY, "this machine's clock is 30d ahead of the database's: correct it, then try again"),
        (-62 * SECOND, "this machine's clock is 62s behind the database's: correct it, then try again"),
    ],
)
def test_clock_jump_fails_check_at_once_and_correction_passes_at_once(off: int, said: str) -> None:
    machine = Machine()
    skew = ClockSkew(machine.database)
    for _ in range(2):
        skew.raise_if_skewed(machine.wall, machine.steady)
        machine.off = off
        for _ in range(2):
            with pytest.raises(ClockWrong) as refused:
                skew.raise_if_skewed(machine.wall, machine.steady)
            assert str(refused.value) == said
        machine.off = 0
    skew.raise_if_skewed(machine.wall, machine.steady)


def test_database_time_is_queried_only_once_per_interval() -> None:
    machine = Machine()
    skew = ClockSkew(machine.database)
    for _ in range(100):
        skew.raise_if_skewed(machine.wall, machine.steady)
    assert machine.questions == 1
    machine.time += COMPARE_INTERVAL_US
    skew.raise_if_skewed(machine.wall, machine.steady)
    assert machine.questions == 2


def test_a_clock_that_drifts_is_noticed() -> None:
    machine = Machine()
    skew = ClockSkew(machine.database)
    while machine.off < MINUTE:
        skew.raise_if_skewed(machine.wall, machine.steady)
        machine.time += MINUTE
        machine.off += SECOND // 2
    machine.time += MINUTE
    machine.off += SECOND
    with pytest.raises(ClockWrong):
        skew.raise_if_skewed(machine.wall, machine.steady)


def test_database_on_the_same_machine_has_zero_skew(store: Store) -> None:
    assert store.clock_skew.measure_skew(wall_us) == 0
    store.clock_skew.raise_if_skewed(wall_us, steady_us)


@pytest.mark.slow(one_in=3)
@pytest.mark.parametrize("off", [2 * MINUTE, -2 * MINUTE, 30 * DAY])
def test_a_machine_with_a_wrong_clock_reads_and_does_not_write(postgres_store: Store, off: int) -> None:
    wrong = SystemClock(wall=lambda: wall_us() + off)
    cluster = Cluster.open(postgres_store, "default", clock=wrong)
    with pytest.raises(ClockWrong, match="correct it"):
        cluster.apply([node("n")])
    assert cluster.apply([node("n")], dry_run=True)
    assert cluster.refresh() == []
    assert LogReader(postgres_store, "default").head().position == 0
    Cluster.open(postgres_store, "default", clock=SystemClock()).apply([node("n")])
    assert len(cluster.refresh()) == 1


@pytest.mark.parametrize("start", [0, 10**18])
def test_cluster_with_virtual_clock_is_exempt_from_the_skew_check(store: Store, start: int) -> None:
    cluster = Cluster.open(store, "default", clock=VirtualClock(start))
    cluster.apply([node("n")])
    assert cluster.log.head().at == start
    Cluster.open(store, "default", clock=SystemClock()).apply([node("m")])
