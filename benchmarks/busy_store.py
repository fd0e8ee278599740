"""The store of `ganger schedule` for a full GPU cluster, in which equal gangs wait in a line."""

import json
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Final

from benchmarks.busy_dump import Manifest, gpu_node, gpu_pod, with_identity
from benchmarks.harness import sized
from ganger.domain.cycle import decide
from ganger.domain.events import SchedulerConfigured
from ganger.domain.state.gating import GANG_MINIMUM, GANG_NAME
from ganger.interpreting.observing.observer import Observation
from ganger.questions.settings import DEFAULT_CLUSTER
from ganger.record.writer import RecordWriter
from ganger.schedule.reconcile import BatchReconciler
from ganger.store.engine import open_store
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster

NODES: Final = sized(1000, tiny=16)
GANGS: Final = sized(200, tiny=3)
SIZE: Final = 16


def write_store(path: Path) -> None:
    """Each node has a Pod with all its GPUs. `research/queued-0` is the first gang in the line."""
    names = [f"gpu-{number:05}" for number in range(NODES)]
    objects = [
        *map(gpu_node, names, range(100, 100 + NODES), strict=False),
        *(_member(f"run-{number // 8}", 8, number, name) for number, name in enumerate(names)),
        *(_member(f"queued-{gang}", SIZE, number, "") for gang in range(GANGS) for number in range(SIZE)),
    ]
    with scheduled(path, with_identity(iter(objects))):
        pass


@contextmanager
def scheduled(path: Path, objects: Iterable[Manifest], *settings: SchedulerConfigured) -> Iterator[Cluster]:
    """The cluster of a new store, in which the scheduler has read `objects` and has made all decisions."""
    with closing(open_store(str(path), create=True, durable=False)) as store:
        cluster = Cluster.open(store, DEFAULT_CLUSTER, clock=SystemClock())
        writer = RecordWriter(cluster, "uid", reconciler=BatchReconciler)
        assert cluster.state.observed is not None
        writer.write((), {}, [*cluster.state.observed.scheduler_change_events(("ganger",)), *settings])
        writer.write([_added(each) for each in objects], {})
        while (decision := decide(cluster.state, cluster.clock.now())) is not None:
            cluster.commit(decision)
        yield cluster


def _added(manifest: Manifest) -> Observation:
    group = manifest["apiVersion"].rpartition("/")[0]
    return Observation("ADDED", group, manifest["kind"], json.dumps(manifest).encode())


def _member(gang: str, size: int, number: int, node: str) -> Manifest:
    pod = gpu_pod("research", gang, number, node, 8, settings=0)
    pod["metadata"]["labels"] |= {GANG_NAME: gang, GANG_MINIMUM: str(size)}
    pod["spec"]["schedulerName"] = "ganger"
    return pod
