"""The list and the counts of rejections in a growing record, and the causes of the demo, in CPU time.

The cluster has 1,000 nodes and 3,000 running Pods. A gang of four comes every ten seconds. Its scheduler
rejects it once, and places it when the oldest gang has ended.
"""

import time
from collections.abc import Callable
from contextlib import chdir
from functools import partial
from itertools import islice
from tempfile import TemporaryDirectory
from typing import Final

import ganger
from benchmarks.demo_trace import DEMO_JOBS
from benchmarks.harness import THE_COST, Row, median_ratio, sized
from benchmarks.sample_logs import folded, recorded_jobs
from benchmarks.workbench import scratch_store
from examples import demo
from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejection_items import RejectionPage
from ganger.audit.rejections import Paging, RejectionFilter, count_rejections, list_rejections
from ganger.store.engine import Store
from ganger.store.log import EventLog
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster

OLD_EVENTS: Final = sized(500_000, tiny=2_000)
YOUNG_EVENTS: Final = sized(50_000, tiny=1_000)
HOUR_S: Final = sized(3_600, tiny=100)
LAST_HOUR: Final = RejectionFilter(since=f"{HOUR_S}s")
PAGE: Final = sized(100, tiny=5)


def measure() -> list[Row]:
    """Measure the rows of this module."""
    with scratch_store(durable=False) as old_store, scratch_store(durable=False) as young_store:
        old = write_record(old_store, OLD_EVENTS)
        young = write_record(young_store, YOUNG_EVENTS)
        page = partial(list_rejections, wanted=LAST_HOUR, paging=Paging(limit=PAGE))
        counts = partial(count_rejections, wanted=LAST_HOUR, by="reason")
        assert len(page(old).items) == len(page(young).items) == PAGE
        assert counts(old).rejections == counts(young).rejections == HOUR_S // 10 + 1
        page_cost = _cost(partial(page, old), partial(page, young), runs=21)
        counts_cost = _cost(partial(counts, old), partial(counts, young), runs=21)
        assert all(each.cause for each in _explained_page(young).items)
        explained_cost = _cost(partial(_explained_page, old), partial(_explained_page, young), runs=3)
        all_cost = _cost(partial(counts, old, wanted=RejectionFilter()), partial(folded, old.log), runs=3)
    size = f"{OLD_EVENTS:,} events"
    young_size = f"with {YOUNG_EVENTS:,}"
    return [
        Row("P150", f"a page of the last hour's rejections, {size}", young_size, page_cost, THE_COST),
        Row("P151", f"the counts of the last hour's rejections, {size}", young_size, counts_cost, THE_COST),
        Row("P152", f"the counts of all rejections, {size}", "a fold of the log", all_cost, THE_COST),
        Row("P191", f"an explained page of the last hour, {size}", young_size, explained_cost, THE_COST),
        Row("P192", "the demo's rejections by cause", "its replay", _cost_of_demo_by_cause(), THE_COST),
    ]


def _explained_page(cluster: Cluster) -> RejectionPage:
    return list_rejections(cluster, LAST_HOUR, Paging(limit=PAGE), WaitExaminer(cluster))


def _cost_of_demo_by_cause() -> float:
    with TemporaryDirectory() as folder, chdir(folder):
        demo.simulate_trace(DEMO_JOBS)
        return _cost(_count_demo_by_cause, _replay_demo, runs=3)


def _count_demo_by_cause() -> None:
    with ganger.open(demo.STORE) as cluster:
        assert all(count.example for count in cluster.rejections(by="cause").items)


def _replay_demo() -> None:
    with ganger.open(demo.STORE) as cluster:
        assert cluster.replay().same


def write_record(store: Store, events: int) -> Cluster:
    """Fill a store with the first `events` events of this record."""
    log = EventLog(store, "default")
    batches = recorded_jobs(nodes=sized(1_000, tiny=10), live_gangs=sized(750, tiny=7))
    while log.head().position < events:
        log.append_all(list(islice(batches, 20)))
    return Cluster.open(store, "default", clock=VirtualClock(log.head().at))


def _cost(ours: Callable[[], object], reference: Callable[[], object], *, runs: int) -> float:
    return 1 / median_ratio(ours, reference, runs, timer=time.process_time)
