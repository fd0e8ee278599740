"""The cost of an object is linear in its size, from admission through scheduling to deletion."""

import sys

import pytest

from ganger.domain.errors import Invalid
from ganger.domain.kube.kinds import kind_of
from ganger.interpreting.admission.pods import MAX_CLAIMS
from ganger.store.engine import Store
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects.build import VIRTUAL_START_US
from support.objects.large_objects import LARGE_OBJECTS, changed, each, pod_with


def open_cluster(store: Store, name: str) -> Cluster:
    return Cluster.open(store, name, clock=VirtualClock(VIRTUAL_START_US))


def live_through(cluster, manifests):
    for manifest in manifests:
        cluster.apply([manifest])
        Worker(cluster).settle(cluster.clock)
    cluster.apply([changed(manifest, "metadata", annotations={"a": "b"}) for manifest in manifests])
    for manifest in reversed(manifests):
        kind = kind_of(manifest)
        cluster.delete([(kind, kind.key_of("default", manifest["metadata"]["name"]))], grace=0)
        Worker(cluster).settle(cluster.clock)


def lines_run(function, *arguments):
    """Count the lines of ganger that a call runs."""
    count = 0

    def count_line(*_):
        nonlocal count
        count += 1
        return count_line

    before = sys.gettrace()
    sys.settrace(lambda frame, *_: count_line if frame.f_globals["__name__"].startswith("ganger.") else None)
    try:
        function(*arguments)
    finally:
        sys.settrace(before)
    return count


@pytest.mark.parametrize("make", LARGE_OBJECTS)
def test_twice_as_many_further_items_cost_twice_as_much(sqlite_store, make):
    live_through(open_cluster(sqlite_store, "warm"), make(160))
    small, medium, large = (
        lines_run(live_through, open_cluster(sqlite_store, f"c{size}"), make(size)) for size in (30, 70, 150)
    )
    assert large - medium < 2.2 * (medium - small)


@pytest.mark.parametrize(
    ("field", "make"),
    [
        ("volumes", lambda name: {"name": name, "persistentVolumeClaim": {"claimName": name}}),
        ("resourceClaims", lambda name: {"name": name, "resourceClaimName": name}),
    ],
)
def test_a_new_pod_may_have_only_so_many_claims(sqlite_store, field, make):
    cluster = open_cluster(sqlite_store, "default")
    cluster.apply([pod_with(**{field: each(MAX_CLAIMS, make)})])
    with pytest.raises(Invalid, match=f"spec.{field}: .*at most {MAX_CLAIMS} "):
        cluster.apply([pod_with("q", **{field: each(MAX_CLAIMS + 1, make)})])
