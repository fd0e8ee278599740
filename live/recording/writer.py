"""Writes what a recorder observes into the log, batch by batch."""

from collections.abc import Mapping, Sequence
from typing import Literal

from ganger.domain.log.events import ClusterObserved, Event, Payload
from ganger.live.observed_manifests import key_in
from ganger.live.observer import Observation, Observer
from ganger.worker.cluster import OBSERVER, Cluster

Keep = Literal["scheduling", "all"]


class RecordWriter:
    """The one writer of a recorded log. `identity` is the uid of kube-system. For one thread.

    A GangerError that is no StoreError is final: the log is of another cluster, or another recorder took it
    over. After a StoreError, the same call can be made again.
    """

    def __init__(
        self, cluster: Cluster, identity: str, keep: Keep = "scheduling", *, lacks: Sequence[str] = ()
    ) -> None:
        self._cluster = cluster
        self._observer = Observer()
        self._versions: dict[str, str] = {}
        self._there: dict[tuple[str, str, str], Observation] = {}
        self._unlisted: set[tuple[str, str, str]] = set()
        self.written_at: int | None = cluster.state.at if cluster.state.position else None
        """When an earlier recorder last wrote, if only versions; None for a new log."""
        if not cluster.state.position:
            self.write((), {}, [ClusterObserved(cluster=identity, source="watch", lacks=tuple(lacks))])

    def versions(self) -> dict[str, str]:
        """The resourceVersions that were written last, by the names that the caller gave them."""
        return {name: version for name, version in self._versions.items() if version}

    def write(
        self, observations: Sequence[Observation], versions: Mapping[str, str], facts: Sequence[Payload] = ()
    ) -> list[Event]:
        """Commit `facts`, what is new in `observations`, and `versions` together. "" drops a version."""
        now = self._cluster.clock.now()
        payloads = list(facts)
        for seen in observations:
            name = seen.api_group, seen.kind, key_in(seen.object)
            self._there[name] = seen
            self._unlisted.discard(name)
            payloads += self._observer.observe(seen, now)
        self._cluster.refresh()
        events = self._cluster.append(payloads, actor=OBSERVER)
        self._versions.update(versions)
        return events

    def begin_list(self, api_group: str, kind: str, namespace: str | None = None) -> None:
        """A list begins, or begins again. Its objects go to `write`."""
        self._unlisted.update(self._names(api_group, kind, namespace))

    def end_list(
        self, api_group: str, kind: str, namespace: str | None, versions: Mapping[str, str]
    ) -> list[Event]:
        """The list is complete: objects that were not written since it began are deleted."""
        gone = [name for name in self._names(api_group, kind, namespace) if name in self._unlisted]
        return self.write([self._there[name]._replace(change="DELETED") for name in gone], versions)

    def _names(self, api_group: str, kind: str, namespace: str | None) -> list[tuple[str, str, str]]:
        prefix = "" if namespace is None else f"{namespace}/"
        return [name for name in self._there if name[:2] == (api_group, kind) and name[2].startswith(prefix)]
