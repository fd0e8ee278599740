"""The owners of each Pod and group. A State lacks them, and the manifests in a log are slow to read.

So each manifest is read once, and its owners are cached by its position. A store that goes back gives a
position to another event. Its Cluster then makes a new State, so the entries belong to the current State,
and end with it. An entry also has the uid, since a reader may still ask about a State from before.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol, TypeAlias

from ganger.domain.kube.uids import PackedUid
from ganger.domain.state.objects import Group, Pod
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import MANIFESTS_AT_A_TIME
from ganger.domain.workloads.jobs.owners import Maker

ManifestsAt: TypeAlias = Callable[[Sequence[int]], Mapping[int, Mapping[str, Any]]]
_MakerCache: TypeAlias = dict[int, tuple[PackedUid, Maker]]


class LoggedCluster(Protocol):
    """A current State, and the manifests of its log."""

    @property
    def state(self) -> State: ...

    def manifests_at(self, positions: Sequence[int], /) -> Mapping[int, Mapping[str, Any]]: ...


class Makers(NamedTuple):
    """Reads with `manifests_at` what is not `known`. Positions after `forked_at` are those of a copy."""

    manifests_at: ManifestsAt
    known: _MakerCache
    forked_at: int | None = None

    @classmethod
    def of(
        cls, cluster: LoggedCluster, manifests_at: ManifestsAt | None = None, forked_at: int | None = None
    ) -> "Makers":
        """Build one for the States of `cluster`, or for a copy with its own manifests after `forked_at`."""
        return cls(manifests_at or cluster.manifests_at, _maker_cache_of(cluster.state), forked_at)

    def with_makers(self, records: Sequence[Pod | Group]) -> Iterator[tuple[Pod | Group, Maker]]:
        """Yield each of `records` with its Maker: its owners and the labels that name its job."""
        shared: dict[Maker, Maker] = {}
        for start in range(0, len(records), MANIFESTS_AT_A_TIME):
            page = [
                (record, self._cached_maker(record))
                for record in records[start : start + MANIFESTS_AT_A_TIME]
            ]
            unread = [record.manifest for record, maker in page if maker is None]
            manifests = self.manifests_at(unread) if unread else {}
            for record, maker in page:
                if maker is not None:
                    yield record, maker
                    continue
                read = Maker.of(manifests[record.manifest]["metadata"])
                read = shared.setdefault(read, read)
                if self._is_logged(record):
                    self.known[record.manifest] = record.kept_uid, read
                yield record, read

    def _cached_maker(self, record: Pod | Group) -> Maker | None:
        uid, maker = self.known.get(record.manifest, (None, None))
        return maker if uid == record.kept_uid and self._is_logged(record) else None

    def _is_logged(self, record: Pod | Group) -> bool:
        return self.forked_at is None or record.manifest <= self.forked_at


def _maker_cache_of(state: State) -> _MakerCache:
    """The entries of the current State of a cluster: at most two for each of its Pods and groups.

    Beyond that, only those of present objects stay. Other threads may change `state` meanwhile.
    """
    cache: _MakerCache = state.cached(Makers, None, dict)
    kinds: tuple[Mapping[str, Pod | Group], ...] = state.pods, state.groups, state.composites
    if len(cache) > 2 * sum(map(len, kinds)):
        present = {record.manifest for records in kinds for record in list(records.values())}
        for position in set(cache) - present:
            cache.pop(position, None)
    return cache
