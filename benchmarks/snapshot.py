"""The memory of a State with 5,000 nodes and 150,000 Pods, and the time to load its snapshot."""

import gc
import tracemalloc
from itertools import count, islice
from typing import Final

from benchmarks.harness import AS_FAST, Row, median_ratio, sized
from benchmarks.sample_logs import BORN, EVENTS_A_GANG, GANG, folded, running
from benchmarks.workbench import scratch_store
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT, decode_state, encode_state
from ganger.domain.state.state import State
from ganger.store.append import EventBatch
from ganger.store.log import EventLog
from ganger.store.snapshots import Snapshots

NODES: Final = sized(5_000, tiny=10)
PODS: Final = sized(150_000, tiny=40)
_AT_ONCE: Final = 500


def measure() -> list[Row]:
    """The rows of this module."""
    with scratch_store(durable=False) as store:
        log, snapshots = EventLog(store, "bench"), Snapshots(store, "bench", format=SNAPSHOT_FORMAT)
        _fill(log)
        state, weight = _weighed(log)
        head = log.head()
        snapshots.save(head.position, head.hash, encode_state(state))

        def loaded() -> State:
            found = snapshots.load().snapshot
            assert found is not None
            return decode_state(found.body)

        assert encode_state(loaded()) == encode_state(state)
        sooner = median_ratio(loaded, lambda: folded(log))
    what = f"State of {NODES:,} nodes and {PODS:,} live Pods"
    each = weight / PODS
    return [
        Row("P8", f"{what}: memory a Pod", "", each, " B"),
        Row("P9", f"{what}: load of its snapshot", "fold of its events", sooner, AS_FAST),
    ]


def _fill(log: EventLog) -> None:
    """Append the nodes in one batch, then one batch for each gang."""
    clock = count(parse_rfc3339(BORN), SECOND)
    drafts = running(NODES, PODS // GANG)
    log.append(list(islice(drafts, NODES)), at=next(clock))
    gangs = iter(lambda: list(islice(drafts, EVENTS_A_GANG)), [])
    while batches := [EventBatch(drafts=gang, at=next(clock)) for gang in islice(gangs, _AT_ONCE)]:
        log.append_all(batches)


def _weighed(log: EventLog) -> tuple[State, int]:
    """A State, and its size in memory in bytes."""
    gc.collect()
    tracemalloc.start()
    state = folded(log)
    gc.collect()
    weight, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return state, weight
