"""The owners of each Pod and group. A State lacks them, and the manifests in a log are slow to read.

So each manifest is read once, and its owners are cached by its position. A store that goes back gives a
position to another event. Its Cluster then makes a new State, so the entries belong to the current State,
and end with it. An entry also has the uid, since a reader may still ask about a State from before.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from ganger.domain.kube.uids import PackedUid
from ganger.domain.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import MANIFESTS_AT_A_TIME
from ganger.interpreting.workloads.jobs.owners import OwnerMetadata

ManifestsAt = Callable[[Sequence[int]], Mapping[int, Mapping[str, Any]]]
_OwnerCache = dict[int, tuple[PackedUid, OwnerMetadata]]


class _HasState(Protocol):
    @property
    def state(self) -> State: ...


class LoggedCluster(Protocol):
    """The manifests of a log, which equals the log of `original` up to the position `copied_at`."""

    copied_at: int

    @property
    def original(self) -> _HasState: ...

    def manifests_at(self, positions: Sequence[int], /) -> Mapping[int, Mapping[str, Any]]: ...


class OwnerLookup(NamedTuple):
    """Looks up the owners of Pods and groups in their logged manifests, and caches them.

    In a forked copy of a cluster, manifests logged after the position `copied_at` are not cached.
    """

    manifests_at: ManifestsAt
    known: _OwnerCache
    copied_at: int | None = None

    @classmethod
    def for_cluster(cls, cluster: LoggedCluster) -> OwnerLookup:
        """Build a lookup with the owner cache that a cluster shares with its copies."""
        return cls(cluster.manifests_at, _owner_cache_of(cluster.original.state), cluster.copied_at)

    def owners_of(self, record: Pod | Group) -> OwnerMetadata:
        ((_, owners),) = self.pair_with_owners([record])
        return owners

    def pair_with_owners(self, records: Sequence[Pod | Group]) -> Iterator[tuple[Pod | Group, OwnerMetadata]]:
        """Yield each of `records` with its owners and the labels that name its job."""
        shared: dict[OwnerMetadata, OwnerMetadata] = {}
        for start in range(0, len(records), MANIFESTS_AT_A_TIME):
            page = [
                (record, self._cached_owners(record))
                for record in records[start : start + MANIFESTS_AT_A_TIME]
            ]
            unread = [record.manifest for record, maker in page if maker is None]
            manifests = self.manifests_at(unread) if unread else {}
            for record, maker in page:
                if maker is not None:
                    yield record, maker
                    continue
                read = OwnerMetadata.from_metadata(manifests[record.manifest]["metadata"])
                read = shared.setdefault(read, read)
                if self._is_from_before_fork(record):
                    self.known[record.manifest] = record.kept_uid, read
                yield record, read

    def _cached_owners(self, record: Pod | Group) -> OwnerMetadata | None:
        uid, maker = self.known.get(record.manifest, (None, None))
        return maker if uid == record.kept_uid and self._is_from_before_fork(record) else None

    def _is_from_before_fork(self, record: Pod | Group) -> bool:
        return self.copied_at is None or record.manifest <= self.copied_at


def _owner_cache_of(state: State) -> _OwnerCache:
    """Return the State's cache of owners. Other threads may change the State meanwhile.

    If the cache has over twice as many entries as there are Pods and groups, drop those of deleted objects.
    """
    cache: _OwnerCache = state.cached(OwnerLookup, None, dict)
    kinds: tuple[Mapping[str, Pod | Group], ...] = state.pods, state.groups, state.composites
    if len(cache) > 2 * sum(map(len, kinds)):
        present = {record.manifest for records in kinds for record in list(records.values())}
        for position in set(cache) - present:
            cache.pop(position, None)
    return cache
