"""Questions about the past, in a cluster with a million events.

Gangs are created, run and end. Some do not fit on any node and wait. The snapshots are those that the program
saves itself. Times are measured in one process that has the cluster open. Its cpu time is shown, too, since
other processes may run on the machine.
"""

import gc
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from itertools import islice, pairwise
from pathlib import Path
from typing import Final

from benchmarks.harness import Row, sized
from benchmarks.sample_logs import BORN, NODES, sample_log
from benchmarks.workbench import gang
from ganger.domain.cycle import decide
from ganger.domain.events.envelope import Draft
from ganger.domain.kube.kinds import NODE, POD, POD_GROUP, Kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND, parse_rfc3339
from ganger.domain.state.snapshots.codec import SNAPSHOT_FORMAT
from ganger.history.timeline import DAY, build_timeline
from ganger.history.times.moments import Moment
from ganger.interpreting.describing.queue_listing import list_queue
from ganger.questions.history_question import HistoryQuestion, read_entry_page
from ganger.store.engine import Store, open_store
from ganger.store.log import EventLog
from ganger.store.snapshots import Snapshots
from ganger.why.question import why
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.folded_log import snapshot_interval

EVENTS: Final = sized(1_000_000, tiny=16_000)
REFUSED_EVERY: Final = sized(50_000, tiny=5_000)
"""Events between two refused gangs, which wait until the end."""
PAGE: Final = 100
RUNS: Final = sized(7, tiny=1)

_STREAM: Final = "bench"
_BATCH: Final = 500
_GONE_POD: Final = f"default/job-{sized(10_000, tiny=100):06}-0"
_TIME_A_BATCH: Final = 180 * SECOND
_LARGE: Final = 8
"""Pods of a gang that is refused: each requests more than any node has free."""

Question = Callable[[], object]


def measure() -> list[Row]:
    """The rows of this module."""
    with tempfile.TemporaryDirectory() as folder:
        path = str(Path(folder) / "log.db")
        _make(path)
        store = open_store(path, create=False)
        rows = [_row("open the cluster", [lambda: _open(store).state] * RUNS)]
        cluster = _open(store)
        rows += [_row(what, questions) for what, questions in _asked(cluster)]
        store.close()
    return rows


def _asked(cluster: Cluster) -> Iterator[tuple[str, list[Question]]]:
    """What is measured, and the questions for it, each about another position in the log."""
    group = _refused(1)
    near, far = _places(cluster)
    yield "why a gang is refused, now", [lambda: why(cluster, POD_GROUP, group)] * RUNS
    yield "why it was, right after a snapshot", [_why_at(cluster, group, next(near)) for _ in range(RUNS)]
    yield "why it was, right before the next", [_why_at(cluster, group, next(far)) for _ in range(RUNS)]
    yield "history of a gang that waits", [lambda: _page(cluster, POD_GROUP, group)] * RUNS
    yield "history of a Pod that is gone", [lambda: _page(cluster, POD, _GONE_POD)] * RUNS
    yield "get --at, right after a snapshot", [_get_at(cluster, next(near)) for _ in range(RUNS)]
    yield "get --at, right before the next", [_get_at(cluster, next(far)) for _ in range(RUNS)]
    yield "queue --at, right after a snapshot", [_queue_at(cluster, next(near)) for _ in range(RUNS)]
    yield "queue --at, right before the next", [_queue_at(cluster, next(far)) for _ in range(RUNS)]
    yield "timeline of the last day", [lambda: build_timeline(cluster)] * RUNS
    yield "timeline of a day that ended before", [_day_until(cluster, hours) for hours in range(1, RUNS + 1)]


def _places(cluster: Cluster) -> tuple[Iterator[int], Iterator[int]]:
    """Positions in the second half of the log: right after snapshots, and right before the next ones."""
    kept = sorted(Snapshots(cluster.log.store, _STREAM, format=SNAPSHOT_FORMAT).positions())
    kept = kept[len(kept) // 2 :]
    pairs = list(pairwise(kept))[:: len(kept) // (6 * RUNS + 1)]
    return (left + 10 for left, _ in pairs[::2]), (right - 1 for _, right in pairs[1::2])


def _why_at(cluster: Cluster, key: str, position: int) -> Question:
    return lambda: why(cluster, POD_GROUP, key, position=position)


def _get_at(cluster: Cluster, position: int) -> Question:
    return lambda: cluster.get_object(NODE, f"node-{NODES // 2:04}", cluster.state_at(position))


def _queue_at(cluster: Cluster, position: int) -> Question:
    def ask() -> object:
        state = cluster.state_at(position)
        return list_queue(state, state.at)

    return ask


def _day_until(cluster: Cluster, hours: int) -> Question:
    """A day with about a quarter of all events."""
    end = cluster.state.at - hours * 3600 * SECOND
    begin = end - DAY
    moments = [Moment(cluster.log.position_at(time), time) for time in (begin, end)]
    return lambda: build_timeline(cluster, *moments)


def _page(cluster: Cluster, kind: Kind, key: str) -> object:
    return read_entry_page(cluster, Ref.parse(f"{kind.name}/{key}"), HistoryQuestion(limit=PAGE))


def _row(what: str, questions: Sequence[Question]) -> Row:
    """Ask each of `questions` once; return the medians of the times."""
    wall, cpu = [], []
    for question in questions:
        gc.collect()
        begun, began = time.perf_counter(), time.process_time()
        question()
        wall.append(1_000 * (time.perf_counter() - begun))
        cpu.append(1_000 * (time.process_time() - began))
    taken = statistics.median(wall)
    reference = f"{statistics.median(cpu):.0f} ms of cpu, {max(cpu):.0f} at most"
    return Row("P25", what, reference, taken, " ms")


def _open(store: Store) -> Cluster:
    clock = VirtualClock(parse_rfc3339(BORN))
    cluster = Cluster.open(store, _STREAM, clock=clock)
    clock.advance_to(cluster.state.at)
    return cluster


def _make(path: str) -> None:
    """A store with such a log of at least a million events."""
    store = open_store(path, create=True, durable=False)
    clock = VirtualClock(parse_rfc3339(BORN))
    log, cluster = EventLog(store, _STREAM), Cluster.open(store, _STREAM, clock=clock)
    others = 0
    drafts = sample_log(EVENTS, lambda: others)
    refused = 0
    while batch := list(islice(drafts, _BATCH)):
        clock.advance_to(clock.now() + _TIME_A_BATCH)
        log.append(batch, at=clock.now())
        _catch_up(cluster)
        before = cluster.state.position
        if before > (refused + 1) * REFUSED_EVERY:
            refused += 1
            cluster.apply(gang(_refused(refused).partition("/")[2], _LARGE, cpu="63", memory="2Gi"))
        taken = _try_those_refused(cluster, log, drafts)
        others += cluster.state.position - before - taken
    store.close()


def _catch_up(cluster: Cluster) -> None:
    """Fold the new events, and save a snapshot where the cluster would have if it had written them."""
    before = cluster.position
    cluster.refresh()
    every = snapshot_interval(cluster.state)
    if before // every != cluster.position // every:
        cluster.save_snapshot(cluster.state)


def _try_those_refused(cluster: Cluster, log: EventLog, drafts: Iterator[Draft]) -> int:
    """Schedule large gangs that are due; return how many of `drafts` this used.

    A gang of the sample log that is due meanwhile gets its own events.
    """
    taken = 0
    while (decision := decide(cluster.state, cluster.clock.now())) is not None:
        if decision.attempt.entity.startswith(f"PodGroup/{_refused(0)[:-4]}"):
            cluster.commit(decision)
            continue
        draft = next(drafts, None)
        if draft is None:
            return taken
        log.append([draft], at=cluster.clock.now())
        _catch_up(cluster)
        taken += 1
    return taken


def _refused(number: int) -> str:
    return f"default/large-{number:04}"
