"""The CPU time of the pages of `/periods`: all those of a day, and one near the end of a growing record.

The day is that of `rejection_causes.py`, and the record that of `rejections.py`. Each read begins with an
empty list, as on a server that has just started.
"""

import time
from functools import partial
from typing import Final

from sqlalchemy import delete

from benchmarks.harness import THE_COST, Row, median_ratio, sized
from benchmarks.pool_cluster import PoolCluster
from benchmarks.rejection_causes import TEAMS, play_day
from benchmarks.rejections import OLD_EVENTS, YOUNG_EVENTS, write_record
from benchmarks.workbench import scratch_store
from ganger.audit.all_periods.pages import BEGINNING, PeriodFilter, list_periods
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.rejection_causes.waits import WaitExaminer
from ganger.audit.rejections import RejectionFilter, count_rejections
from ganger.domain.kube.times import LATEST
from ganger.history.times.moments import Moment
from ganger.store.engine import Store
from ganger.store.tables import examinations
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster

PAGE_SIZE: Final = sized(100, tiny=5)
EVENTS_BEHIND: Final = 300


def measure() -> list[Row]:
    """Measure the rows of this module."""
    with scratch_store(durable=False) as store:
        play_day(PoolCluster(store, TEAMS))
        day = cost_of_all_pages(store)
    near_end = f"a page of periods near the end, {OLD_EVENTS:,} events"
    return [
        Row("P290", "all pages of the periods of a day", "its rejections by cause", day, THE_COST),
        Row("P291", near_end, f"with {YOUNG_EVENTS:,}", cost_of_age(), THE_COST),
    ]


def cost_of_all_pages(store: Store) -> float:
    ours, reference = partial(_read_all_pages, store), partial(_count_by_cause, store)
    return 1 / median_ratio(ours, reference, 1, timer=time.process_time)


def cost_of_age() -> float:
    with scratch_store(durable=False) as old_store, scratch_store(durable=False) as young_store:
        old = partial(_read_page_near_end, write_record(old_store, OLD_EVENTS))
        young = partial(_read_page_near_end, write_record(young_store, YOUNG_EVENTS))
        return 1 / median_ratio(old, young, 3, timer=time.process_time)


def _read_all_pages(store: Store) -> None:
    _drop_examinations(store)
    shared = SharedPeriodList(Cluster.open(store, "default", clock=SystemClock()), is_complete=True)
    read = list_periods(shared, PeriodFilter(), BEGINNING, PAGE_SIZE)
    assert read.page.next is not None
    while read.page.next is not None:
        read = list_periods(shared, PeriodFilter(), read.place, PAGE_SIZE)


def _count_by_cause(store: Store) -> None:
    _drop_examinations(store)
    cluster = Cluster.open(store, "default", clock=SystemClock())
    assert count_rejections(cluster, RejectionFilter(), "cause", examiner=WaitExaminer(cluster)).rejections


def _drop_examinations(store: Store) -> None:
    with store.write_transaction() as connection:
        connection.execute(delete(examinations))


def _read_page_near_end(cluster: Cluster) -> None:
    after = Moment(cluster.position - EVENTS_BEHIND, LATEST)
    assert list_periods(SharedPeriodList(cluster), PeriodFilter(), after, PAGE_SIZE).page.items
