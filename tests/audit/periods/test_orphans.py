"""An object that has lost its owner stays with that job, wherever a list of periods begins."""

from copy import deepcopy

import pytest

from ganger.audit.all_periods.items import rows_of_items
from ganger.audit.all_periods.pages import PeriodFilter, list_periods
from ganger.audit.all_periods.shared_list import SharedPeriodList
from ganger.audit.all_periods.stored_rows import read_current_rows
from ganger.audit.all_periods.upkeep import update_period_table
from ganger.domain.kube.times import SECOND
from ganger.exporting.retention import prune
from support.objects.build import node, pod
from support.objects.job_objects import batch_job, owned
from support.running.advising import Advising, bound, refused

LATER = 600 * SECOND
POD = pod("train-0", cpu="99")


def rows_of(cluster, since=None):
    wanted = PeriodFilter(since=since, wide=True)
    return rows_of_items(list_periods(SharedPeriodList(cluster, is_complete=True), wanted).page.items)


def start_pod(record):
    running = bound(POD, "large") | {"status": {"phase": "Running"}}
    record.see(node("large", cpu="100"), running, after_us=LATER)
    record.see(node("n4"), after_us=LATER)


@pytest.fixture
def record(sqlite_store):
    """A Job was deleted with `--cascade=orphan` some time ago, and its Pod still waits."""
    job = batch_job("train")
    job["metadata"]["namespace"] = "default"
    record = Advising(sqlite_store, node("n1"))
    record.see(job, refused(owned(deepcopy(POD), job)), after_us=LATER)
    record.see(refused(POD), after_us=LATER)
    record.write([{"type": "DELETED", "object": job}])
    record.see(node("n2"), after_us=LATER)
    record.see(node("n3"), after_us=LATER)
    return record


def test_a_later_list_has_no_job_that_the_whole_list_lacks(record):
    since = str(record.cluster.position)
    start_pod(record)

    assert {each.kind for each in rows_of(record.cluster)} == {"Job"}
    assert rows_of(record.cluster, since) == []


def test_the_table_gains_no_row_when_an_orphan_starts(record):
    update_period_table(record.cluster)
    start_pod(record)

    update_period_table(record.cluster)

    assert read_current_rows(record.cluster) == rows_of(record.cluster)


def test_both_lists_agree_on_an_orphan_whose_job_was_pruned(record):
    assert prune(record.cluster, record.cluster.position).removed
    record.see(node("n5"), after_us=LATER)
    record.see(node("n6"), after_us=LATER)
    since = str(record.cluster.position)
    start_pod(record)

    assert rows_of(record.cluster, since) == rows_of(record.cluster) != []
