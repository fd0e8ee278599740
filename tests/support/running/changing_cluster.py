"""A recorded cluster whose objects a test changes one by one."""

from copy import deepcopy

from ganger.domain.events import ClusterObserved
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.interpreting.observing.observer import Observer
from ganger.interpreting.workloads.jobs.registry import readers_in
from ganger.store.engine import Store
from ganger.testing.manifests import Manifest
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.running.record_writing import seen

DAY_US = 24 * 3600 * SECOND


class ChangingCluster:
    """A recording that begins with the `listed` objects. Each change comes a minute after the last."""

    def __init__(self, store: Store, *listed: Manifest) -> None:
        self.clock = VirtualClock(parse_rfc3339("2026-01-01T00:00:00Z"))
        self.cluster = Cluster.open(store, "default", clock=self.clock)
        self.cluster.append_observed([ClusterObserved(source="watch")])
        self._observer = Observer(readers=lambda: readers_in(self.cluster.state))
        self._created: dict[tuple[str, str], int] = {}
        for manifest in listed:
            self._created[_identity(manifest)] = self.clock.now() - DAY_US
        self.put(*listed)

    def wait(self, duration_us: int) -> None:
        self.clock.advance_to(self.clock.now() + duration_us)

    def put(self, *manifests: Manifest) -> int:
        """Create or update objects, and return the position of the first event."""
        return self._observe("MODIFIED", *manifests)

    def delete(self, manifest: Manifest) -> int:
        position = self._observe("DELETED", manifest)
        del self._created[_identity(manifest)]
        return position

    def _observe(self, change: str, *manifests: Manifest) -> int:
        self.wait(60 * SECOND)
        first = self.cluster.position + 1
        for manifest in map(deepcopy, manifests):
            created = self._created.setdefault(_identity(manifest), self.clock.now())
            metadata = manifest["metadata"]
            metadata.update(creationTimestamp=rfc3339(created), uid=f"{metadata['name']}-{created}")
            self.cluster.append_observed(
                list(self._observer.observe(seen(manifest, change), self.clock.now()))
            )
        return first


def _identity(manifest: Manifest) -> tuple[str, str]:
    return manifest["kind"], manifest["metadata"]["name"]
