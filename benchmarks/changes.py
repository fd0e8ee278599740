"""The cost of `ganger changes`: for a busy night, and for the last hour of an old and a young `job_record`.

In that hour, Jobs of 20 shapes run and go. Then a node leaves the pool that one shape needs whole, and
each of the 1,000 nodes gets a harmless label. The record's own Jobs of the week are past jobs, too.
"""

import json
import time
from collections.abc import Iterator
from contextlib import closing
from tempfile import TemporaryDirectory
from typing import Final

from msgspec import Raw

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.job_record import JobRecord
from benchmarks.rejections import OLD_EVENTS, YOUNG_EVENTS
from benchmarks.startup import GANGER, median_usages, usage_of
from ganger.domain import events as ev
from ganger.domain.events.envelope import canonical_json
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.interpreting.workloads.jobs.pods_of_jobs import owner_reference
from ganger.store.append import EventBatch
from ganger.store.engine import open_store
from ganger.store.log import EventLog
from ganger.testing.manifests import Manifest, node, pod
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.paths import DATA, REPO

SHAPES: Final = 20
FEW_JOBS: Final = sized(200, tiny=2 * SHAPES + 1)
MANY_JOBS: Final = sized(2_000, tiny=3 * SHAPES)
_HURT_JOBS: Final = 2
"""The runs of the first shape are two jobs: those with a `generateName`, and all the others in a row."""
_HOUR_US: Final = 3_600 * SECOND
_POOL: Final = ("train-0", "train-1")
_NIGHT: Final = str(
    sized(DATA / "pruning/busy.jsonl.zst", tiny=REPO / "examples/incidents/ran-yesterday.jsonl")
)
_JOB_OF_NIGHT: Final = sized(("job/align", "-n", "speech"), tiny=("podgroup/nightly", "-n", "lab"))


def measure() -> list[Row]:
    """Measure the rows of this module."""
    with TemporaryDirectory() as folder:
        night, why = median_usages(folder, ("changes", "-f", _NIGHT), ("why", *_JOB_OF_NIGHT, "-f", _NIGHT))
        old, young, many = median_usages(
            folder,
            prepare_store(folder, OLD_EVENTS, FEW_JOBS),
            prepare_store(folder, YOUNG_EVENTS, FEW_JOBS),
            prepare_store(folder, YOUNG_EVENTS, MANY_JOBS),
        )
    for usage in (old, young, many):
        (operation,) = json.loads(usage.output)["operations"]
        assert len(operation["hurt"]) == _HURT_JOBS, operation["hurt"]
    hour = f"`changes` for an hour, {OLD_EVENTS:,} events"
    reference = f"with {YOUNG_EVENTS:,}"
    return [
        Row(
            "P200",
            "`changes` for a busy night",
            "`why` for a job in it",
            night.seconds / why.seconds,
            THE_COST,
        ),
        Row("P201", hour, reference, old.seconds / young.seconds, THE_COST),
        Row("P202", "its peak memory", reference, old.mebibytes / young.mebibytes, THE_COST),
        Row(
            "P203",
            f"`changes`, {MANY_JOBS:,} past jobs",
            f"with {FEW_JOBS}",
            many.seconds / young.seconds,
            THE_COST,
        ),
    ]


def prepare_store(folder: str, events: int, jobs: int) -> tuple[str, ...]:
    """Write a store with its caches, and return the command that lists the changes of its last hour."""
    path = f"{folder}/{events}-{jobs}.db"
    record = JobRecord(events, end=int(time.time()) * SECOND - _HOUR_US)
    with closing(open_store(path, create=True, durable=False)) as store:
        log = EventLog(store, "default")
        record.begin(log, "benchmark")
        record.write(log, range(record.jobs))
        log.append_all(list(_last_hour(Cluster.open(store, "default", clock=VirtualClock(record.end)), jobs)))
        end = log.head().position
    usage_of((GANGER, "--store", path, "db", "upgrade"), folder)
    return "--store", path, "changes", "--since", rfc3339(record.end), "--until", str(end), "-o", "json"


def _last_hour(cluster: Cluster, jobs: int) -> Iterator[EventBatch]:
    begin = cluster.state.at
    yield _batch(begin, *(ev.NodeAdded(key=name, object=_pool_node(name, "train")) for name in _POOL))
    for number in range(jobs):
        yield from _run_of_job(number, begin + (number + 1) * SECOND)
    end = begin + _HOUR_US
    yield _batch(end, ev.NodeUpdated(key=_POOL[0], object=_pool_node(_POOL[0], "serving")))
    for name, each in cluster.state.node_records.items():
        manifest = cluster.manifest_at(each.manifest)
        manifest["metadata"]["labels"] = {"inspected": "yes"}
        yield _batch(end, ev.NodeUpdated(key=name, object=_raw(manifest)))


def _run_of_job(number: int, at: int) -> Iterator[EventBatch]:
    """Only the first shape needs both nodes of the pool."""
    name = f"past-{number:06}"
    cores = number % SHAPES or 40
    member = pod(name, cpu=str(cores), nodeSelector={"pool": "train"}, restartPolicy="Never")
    metadata = {"namespace": "default", "name": name, "uid": name, "creationTimestamp": rfc3339(at)}
    if number in (0, SHAPES):
        metadata["generateName"] = "past-"  # two runs of one job, which therefore has a next run
    spec = {
        "completionMode": "Indexed",
        "completions": 2,
        "parallelism": 2,
        "template": {"spec": member["spec"]},
    }
    job = {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec}
    start: list[ev.Payload] = [
        ev.ObjectObserved(key=f"default/{name}", kind="Job.batch", object=_raw(job), uid=name)
    ]
    end: list[ev.Payload] = [ev.ObjectGone(key=f"default/{name}", kind="Job.batch", uid=name)]
    for index, host in enumerate(_POOL):
        uid = f"{name}-{index}"
        key = f"default/{uid}"
        member["metadata"] = {
            **metadata,
            "name": uid,
            "uid": uid,
            "ownerReferences": [owner_reference(job, name)],
        }
        start.append(ev.PodAdded(key=key, object=_raw(member)))
        start.append(ev.PodPlaced(node=host, pod=key, uid=uid))
        start.append(ev.PodUpdated(key=key, node=host, status=_raw({"phase": "Running"})))
        end.insert(0, ev.PodUpdated(key=key, node=host, status=_raw({"phase": "Succeeded"})))
        end.append(ev.PodDeleted(key=key, node=host, uid=uid))
    yield _batch(at, *start)
    yield _batch(at + SECOND, *end)


def _pool_node(name: str, pool: str) -> Raw:
    manifest = node(name, cpu="64", labels={"pool": pool})
    manifest["metadata"]["uid"] = name
    return _raw(manifest)


def _batch(at: int, *payloads: ev.Payload) -> EventBatch:
    return EventBatch(drafts=[encode_event_for_append(each, actor="observer") for each in payloads], at=at)


def _raw(manifest: Manifest) -> Raw:
    return Raw(canonical_json(manifest))
