"""Stores with many caches, and with none."""

from contextlib import closing

from sqlalchemy import insert, select

from ganger.report import cache_fold, caches
from ganger.store import tables
from ganger.worker import folded_log, past_totals
from support.stores.empty_store import open_new_store

LOG_TABLES = ("streams", "events", "objects", "subjects", "beginnings", "origins")
CACHE_INTERVAL = 20
"""Events between two snapshots or checkpoints, so that a short log has many."""


def make_caches_dense(monkeypatch, interval=CACHE_INTERVAL):
    monkeypatch.setattr(folded_log, "SNAPSHOT_EVERY", interval)
    monkeypatch.setattr(folded_log, "WAYPOINT_EVERY", interval)
    monkeypatch.setattr(cache_fold, "CHECKPOINT_EVENTS", interval)
    monkeypatch.setattr(cache_fold, "BLOCK_JOBS", 2)
    monkeypatch.setattr(caches, "MAX_LAG_EVENTS", interval // 2)
    monkeypatch.setattr(past_totals, "MIN_EVENTS_PER_SAMPLE", 1)


def copy_without_caches(store, path):
    with (
        closing(open_new_store(path)) as copy,
        store.read_transaction() as source,
        copy.write_transaction() as target,
    ):
        for table in (tables.metadata.tables[name] for name in LOG_TABLES):
            if rows := source.execute(select(table)).mappings().all():
                target.execute(insert(table), list(map(dict, rows)))
