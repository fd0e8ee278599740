"""A whole scheduling cycle, from the State to a durable batch."""

from collections.abc import Callable
from itertools import count

from benchmarks.harness import THE_COST, Row, median_ratio, sized
from benchmarks.workbench import gang, scratch_store
from ganger.domain.cycle import decide
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.store.engine import Store
from ganger.store.log import EventLog
from ganger.testing.manifests import Manifest, node
from ganger.worker.clocks import VIRTUAL_START_US, VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker

NODES = sized(5_000, tiny=10)
PODS = sized(1_000, tiny=10)
WAITING = sized(20, tiny=1)
CYCLES = sized(20, tiny=2)


def measure() -> list[Row]:
    """The rows of this module."""
    with scratch_store() as store:
        return [_large_gang(store), _beside_many(store)]


def _large_gang(store: Store) -> Row:
    """A gang of a thousand."""
    cluster = _waiting_gang(store)
    decision = decide(cluster.state, cluster.clock.now())
    assert decision is not None
    assert len(decision.payloads) == PODS + 1
    drafts = [encode_event_for_append(payload, actor="scheduler") for payload in decision.payloads]
    streams = count()

    def append_alone() -> None:
        next_log().append(drafts, at=0)

    def whole_cycle() -> None:
        again = decide(cluster.state, cluster.clock.now())
        assert again is not None
        next_log().append(
            [encode_event_for_append(payload, actor="scheduler") for payload in again.payloads], at=0
        )

    next_log: Callable[[], EventLog] = lambda: EventLog(store, f"bench-{next(streams)}")  # noqa: E731
    times = 1 / median_ratio(whole_cycle, append_alone, runs=15)
    what = f"decide for {PODS:,} Pods on {NODES:,} nodes, encode, chain, durable commit"
    return Row("P16", what, "the append alone", times, THE_COST)


def _beside_many(store: Store) -> Row:
    """How much waiting groups slow down others."""
    names = count()

    def cycles_beside(waiting: int) -> Callable[[], None]:
        cluster = _with_refused_gangs(store, waiting)
        worker = Worker(cluster)

        def cycles() -> None:
            for _ in range(CYCLES):
                cluster.apply(gang(f"next-{next(names):05}", 2))
                assert worker.step()

        return cycles

    times = 1 / median_ratio(cycles_beside(100 * WAITING), cycles_beside(WAITING), runs=9)
    what = f"a gang of 2 comes and is bound, beside {100 * WAITING:,} waiting, unaffected groups"
    return Row("P19", what, f"the same beside {WAITING}", times, THE_COST)


def _with_refused_gangs(store: Store, waiting: int) -> Cluster:
    """A cluster with so many refused gangs, which request more than any node has."""
    cluster = Cluster.open(store, f"beside-{waiting}", clock=VirtualClock(VIRTUAL_START_US))
    cluster.apply(_nodes())
    cluster.apply([each for number in range(waiting) for each in gang(f"idle-{number:05}", 1, cpu="9")])
    worker = Worker(cluster)
    while worker.step():
        pass
    assert len(cluster.state.queue.entities) == waiting
    return cluster


def _waiting_gang(store: Store) -> Cluster:
    cluster = Cluster.open(store, "gang", clock=VirtualClock(VIRTUAL_START_US))
    cluster.apply(_nodes())
    cluster.apply(gang("gang", PODS))
    return cluster


def _nodes() -> list[Manifest]:
    return [node(f"node-{number:04}") for number in range(NODES)]
