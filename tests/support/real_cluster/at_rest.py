"""Compares the scheduler's log with the API server."""

from collections.abc import Iterator
from contextlib import contextmanager

from ganger.domain.queue.queue import Lane
from ganger.store.engine import open_store
from ganger.testing.manifests import Manifest
from ganger.worker.clocks import SystemClock
from ganger.worker.cluster import Cluster
from support.real_cluster.cluster import RealCluster, has_ended, node_of


@contextmanager
def open_log(location: str) -> Iterator[Cluster]:
    """The log that a scheduler writes. A store in a file is created."""
    store = open_store(location, create=True)
    try:
        yield Cluster.open(store, "default", clock=SystemClock())
    finally:
        store.close()


def unsettled(
    log: Cluster, cluster: RealCluster, pods: dict[str, Manifest], *, every_backoff: bool = True
) -> list[str]:
    """How the State differs from `pods` and the nodes of the server, and what is still to decide or bind.

    Without `every_backoff`, a backoff counts only if an attempt follows it: something has changed since.
    """
    log.refresh()
    state = log.state
    known = {
        (
            each.key,
            each.uid,
            each.node,
            each.phase,
            each.deletion is not None,
            () if each.terminal else each.labels,
        )
        for each in state.pods.values()
    }
    listed = {_pod_facts(name, each) for name, each in pods.items()}
    known |= {(name,) for name in state.nodes.names()}
    listed |= {(name,) for name in cluster.objects("Node")}
    due = [
        each
        for lane, each in state.queue.entities_by_lane(log.clock.now())
        if lane is Lane.ACTIVE or (lane is Lane.BACKOFF and (every_backoff or state.queue.is_woken(each)))
    ]
    return [
        *(f"only in the State: {each}" for each in known - listed),
        *(f"only on the server: {each}" for each in listed - known),
        *(f"still to bind: {key}" for key in state.assumed),
        *(f"still to try: {each.name}" for each in due),
    ]


def _pod_facts(name: str, pod: Manifest) -> tuple[object, ...]:
    """The log does not follow the labels of a Pod that has ended."""
    metadata = pod["metadata"]
    labels = tuple(sorted(metadata.get("labels", {}).items()))
    is_deleted = "deletionTimestamp" in metadata
    return (
        f"default/{name}",
        metadata["uid"],
        node_of(pod),
        pod["status"]["phase"],
        is_deleted,
        () if has_ended(pod) else labels,
    )
