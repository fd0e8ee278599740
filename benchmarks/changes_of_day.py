"""The CPU time of `ganger changes` for the day of `rejection_causes.py`: the first search, and a later one.

The first search finds no cached jobs in the store. The later search uses the kept results: it
follows the events of hour 24, and a search that ended after hour 23.
"""

import json
import time
from contextlib import closing
from tempfile import TemporaryDirectory
from typing import Final

from sqlalchemy import delete

from benchmarks.harness import THE_COST, Row
from benchmarks.pool_cluster import PoolCluster
from benchmarks.rejection_causes import TEAMS, plan_day
from benchmarks.startup import median_usages
from ganger.changes.items import Changes
from ganger.changes.listing import list_changes
from ganger.history.times.moments import Moment
from ganger.store import tables
from ganger.store.engine import open_store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster

_HOUR: Final = 3_600


def measure() -> list[Row]:
    """Measure the rows of this module."""
    with TemporaryDirectory() as folder:
        with closing(open_store(f"{folder}/ganger.db", create=True, durable=False)) as store:
            played = PoolCluster(store, TEAMS)
            plan_day(played)
            played.play(23 * _HOUR)
            cluster = Cluster.open(store, "default", clock=VirtualClock(0))
            _changes_of_last_day(cluster)
            played.play(_HOUR)
            cluster.refresh()
            began = time.process_time()
            answer = _changes_of_last_day(cluster)
            again = time.process_time() - began
            with store.write_transaction() as connection:
                connection.execute(delete(tables.report_checkpoints))
                connection.execute(delete(tables.report_jobs))
                connection.execute(delete(tables.examinations))
        period = ("--since", "1", "--until", str(answer.until.position))
        replay, first = median_usages(folder, ("replay",), ("changes", *period, "-o", "json"), runs=1)
    assert answer.any_hurt
    assert len(json.loads(first.output)["operations"]) == len(answer.operations)
    return [
        Row(
            "P204", "`changes` for a day, 300 nodes", "its `replay`", first.seconds / replay.seconds, THE_COST
        ),
        Row("P205", "the same, asked again an hour later", "its `replay`", again / replay.seconds, THE_COST),
    ]


def _changes_of_last_day(cluster: Cluster) -> Changes:
    return list_changes(cluster, until=Moment(cluster.position, cluster.state.at))
