"""What a scrape of the metrics by cause costs in the record of a large cluster, by what has changed."""

import json
from contextlib import closing
from itertools import count
from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.busy_dump import write_dump
from benchmarks.harness import THE_COST, Row, median_ratio, sized
from ganger.interpreting.observing.observer import Observation, Observer
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.engine import open_store
from ganger.why.waiting.by_cause import JobsByCause
from ganger.why.waiting.overview import unstarted_jobs_overview
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster


def measure() -> list[Row]:
    """Each against `why -A` on the same open cluster."""
    with TemporaryDirectory() as folder:
        write_dump(file := Path(folder, "cluster.json"), sized(5000, tiny=20), settings=0)
        with closing(open_store(f"{folder}/log.db", create=True, durable=False)) as store:
            cluster = Cluster.open(store, "default", clock=(clock := VirtualClock(0)))
            with open_file_source(file, file.name, ReadTally()) as source:
                write_sources_to_log(cluster, clock, [source])
            by_cause, numbers = JobsByCause(cluster), count()

            def cost(kind: str, namespace: str = "") -> float:
                def scrape() -> None:
                    if kind:
                        _add(cluster, kind, namespace, f"new-{next(numbers)}")
                    by_cause.refresh_jobs()

                return 1 / median_ratio(scrape, lambda: unstarted_jobs_overview(cluster, None, None))

            return [
                Row("P71", "metrics by cause, no change", "`why -A`", cost(""), THE_COST),
                Row("P72", "the same after a new Pod", "`why -A`", cost("Pod", "team-1"), THE_COST),
                Row("P73", "the same after a new Node", "`why -A`", cost("Node"), THE_COST),
            ]


def _add(cluster: Cluster, kind: str, namespace: str, name: str) -> None:
    manifest = {
        "apiVersion": "v1",
        "kind": kind,
        "metadata": {"name": name, "uid": name, **({"namespace": namespace} if namespace else {})},
        "spec": {"containers": [{"image": "a", "name": "a"}]} if kind == "Pod" else {},
    }
    seen = Observation("ADDED", "", kind, json.dumps(manifest).encode())
    cluster.append_observed(list(Observer().observe(seen, cluster.clock.now())))
