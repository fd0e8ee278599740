"""The cpu of `ganger why` with blame, in the old record of `rejections`.

A pool has four nodes. One leaves it, and then each of the 1,000 nodes gets a harmless label. The gang
`nightly` needs four nodes of the pool, and `too-large` six, so no change is to blame for it. The record's
Pods never end, so its 750 running gangs are candidates too: services that came.
"""

from contextlib import closing
from statistics import median
from tempfile import TemporaryDirectory
from typing import Final

from msgspec import Raw

from benchmarks.harness import THE_COST, Row, sized
from benchmarks.rejections import OLD_EVENTS, write_record
from benchmarks.startup import GANGER, usage_of
from benchmarks.workbench import gang
from ganger.domain.events import NodeUpdated, PodAdded, PodGroupAdded
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.times import rfc3339
from ganger.store.engine import open_store
from ganger.testing.manifests import key_of
from ganger.worker.cluster import Cluster

RUNS: Final = sized(5, tiny=1)


def measure() -> list[Row]:
    """Measure the rows of this module."""
    with TemporaryDirectory() as folder:
        with closing(open_store(f"{folder}/ganger.db", create=True, durable=False)) as store:
            cluster = write_record(store, OLD_EVENTS)
            harmful = _change_cluster(cluster)
        why = GANGER, "--store", "ganger.db", "why", "--at", str(cluster.position)
        assert b"position %d" % harmful in b" ".join(usage_of((*why, "nightly"), folder).output.split())
        assert b"Changed" not in usage_of((*why, "too-large"), folder).output
        blamed = _cost((*why, "nightly"), folder)
        unblamed = _cost((*why, "too-large"), folder)
    return [
        Row("P153", f"`why` with blame, {OLD_EVENTS:,} events", "`--deadline 0`", blamed, THE_COST),
        Row("P154", "the same where no change is to blame", "`--deadline 0`", unblamed, THE_COST),
    ]


def _change_cluster(cluster: Cluster) -> int:
    """Append the changes and the two gangs, and return the position of the harmful change."""
    nodes = sorted(cluster.state.node_records)
    for name in nodes[:4]:
        _label(cluster, name, pool="train")
    _label(cluster, nodes[2], pool="serving")
    harmful = cluster.position
    for name in nodes:
        _label(cluster, name, inspected="yes")
    _submit(cluster, "nightly", 4)
    _submit(cluster, "too-large", 6)
    return harmful


def _label(cluster: Cluster, node: str, **labels: str) -> None:
    manifest = cluster.manifest_at(cluster.state.node_records[node].manifest)
    manifest["metadata"].setdefault("labels", {}).update(labels)
    cluster.append_observed([NodeUpdated(key=node, object=Raw(canonical_json(manifest)))])


def _submit(cluster: Cluster, name: str, size: int) -> None:
    group, *pods = gang(name, size, cpu="40")
    for manifest in (group, *pods):
        manifest["metadata"].update(uid=key_of(manifest), creationTimestamp=rfc3339(cluster.state.at))
    cluster.append_observed([PodGroupAdded(key=key_of(group), object=Raw(canonical_json(group)))])
    for pod in pods:
        pod["spec"].update(nodeSelector={"pool": "train"}, restartPolicy="Never")
        added = PodAdded(key=key_of(pod), group=key_of(group), object=Raw(canonical_json(pod)))
        cluster.append_observed([added])


def _cost(command: tuple[str, ...], folder: str) -> float:
    runs = [(usage_of(command, folder), usage_of((*command, "--deadline", "0"), folder)) for _ in range(RUNS)]
    return median(full.seconds for full, _ in runs) / median(plain.seconds for _, plain in runs)
