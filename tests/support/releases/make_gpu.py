"""`make_gpu.py NAME STORE`: add the logs of the policy `gpu` to the folder `tests/data/releases/NAME`.

PYTHONPATH must name the release's checkout and its `tests`. STORE is of its `ganger schedule`.
"""

import json
import lzma
import sqlite3
import sys
import tempfile
from contextlib import closing
from itertools import pairwise
from pathlib import Path

from states import described, states

from ganger.domain.scheduling.gpu.reservations import active_reservations
from ganger.store.engine import open_store
from ganger.testing.manifests import topology_constraint
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.objects.gpu_cluster import HIGH, GpuCluster, job, nodes


def simulated() -> GpuCluster:
    """Racks, a hold, a preemption, kept room and a release, in this order."""
    settings = {"holdAfter": "1m", "holdFactor": 0, "holdForLostMember": "10s", "releaseShortGangAfter": "1m"}
    cluster = GpuCluster(*nodes(4, per_rack=2), **settings)
    cluster.submit(
        job("rack", 8, 2, runs=100, of_group=topology_constraint("rack")), job("small", 1, runs=90)
    ).run(5)
    assert cluster.nodes_of("rack") in (["n0", "n1"], ["n2", "n3"])
    cluster.submit(job("big", 8, 4, foreign=True)).run(70).submit(job("late", 1, runs=5))
    assert list(cluster.held()) == ["big"]
    cluster.run(60).submit(job("urgent", 8, runs=20, **HIGH)).run(120)
    assert len(cluster.evicted()) == 4
    cluster.submit(job("short", 8, 4)).run(5).end("short-3").submit(job("next", 8, 2))
    assert [each.purpose for each in active_reservations(cluster.state, cluster.now)] == ["lostMember"]
    cluster.run(120)
    assert len(cluster.evicted()) == 7
    return cluster.submit(job("waiting", 8, 4)).run(70).submit(job("last", 1))


def write(memory: GpuCluster, path: str) -> None:
    with closing(open_store(path, create=True)) as store:
        cluster = Cluster.open(store, "default", clock=(clock := VirtualClock(memory.events[0].at)))
        for first, end in pairwise([*memory.batches, len(memory.events) + 1]):
            batch = memory.events[first - 1 : end - 1]
            clock.advance_to(batch[0].at)
            cluster.append([each.payload for each in batch], actor="user")


def keep(path: str, out: Path) -> None:
    with closing(open_store(path, create=False)) as store:
        folded = list(map(described, states(Cluster.open(store, "default", clock=VirtualClock(0)))))
    out.with_suffix(".states.xz").write_bytes(lzma.compress(json.dumps(folded).encode()))
    with closing(sqlite3.connect(path)) as database:
        database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    out.with_suffix(".db.xz").write_bytes(lzma.compress(Path(path).read_bytes()))


if __name__ == "__main__":
    release = Path(__file__).resolve().parents[2] / "data" / "releases" / sys.argv[1]
    with tempfile.TemporaryDirectory() as folder:
        write(simulated(), f"{folder}/ganger.db")
        keep(f"{folder}/ganger.db", release / "gpu-simulated")
    keep(sys.argv[2], release / "gpu-schedule")
