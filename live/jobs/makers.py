"""What made each Pod and group. A State does not say so, and the manifests in a log are slow to read.

So each manifest is read once. What it says is kept by its position, which a log never gives to another event.
The uid is kept beside it, since a cluster can be removed and begun again under its name.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple, TypeAlias
from weakref import WeakKeyDictionary

from ganger.domain.kube.uids import KeptUid
from ganger.domain.state.objects import Group, Pod
from ganger.live.jobs.owners import Maker
from ganger.worker.cluster import MANIFESTS_AT_A_TIME, Cluster

ManifestsAt: TypeAlias = Callable[[Sequence[int]], Mapping[int, Mapping[str, Any]]]
_Known: TypeAlias = dict[int, tuple[KeptUid, Maker]]

_MOST_KNOWN: Final = 500_000
"""More than a cluster has Pods. A server that has seen so many begins again."""

_KNOWN: Final[WeakKeyDictionary[Cluster, _Known]] = WeakKeyDictionary()


class Makers(NamedTuple):
    """Reads with `manifests_at` what is not `known`. Positions after `forked_at` are those of a copy."""

    manifests_at: ManifestsAt
    known: _Known
    forked_at: int | None = None

    @classmethod
    def of(
        cls, cluster: Cluster, manifests_at: ManifestsAt | None = None, forked_at: int | None = None
    ) -> "Makers":
        """For the States of `cluster`, or for a copy which has its own manifests after `forked_at`."""
        if len(_KNOWN.setdefault(cluster, {})) > _MOST_KNOWN:
            _KNOWN[cluster] = {}
        return cls(manifests_at or cluster.manifests_at, _KNOWN[cluster], forked_at)

    def each(self, records: Sequence[Pod | Group]) -> Iterator[tuple[Pod | Group, Maker]]:
        """`records`, each with what made it."""
        shared: dict[Maker, Maker] = {}
        for start in range(0, len(records), MANIFESTS_AT_A_TIME):
            page = [(record, self._known(record)) for record in records[start : start + MANIFESTS_AT_A_TIME]]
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

    def _known(self, record: Pod | Group) -> Maker | None:
        uid, maker = self.known.get(record.manifest, (None, None))
        return maker if uid == record.kept_uid and self._is_logged(record) else None

    def _is_logged(self, record: Pod | Group) -> bool:
        return self.forked_at is None or record.manifest <= self.forked_at
