"""The cluster that a request is about, as a route gets it.

Nearly every route imports this module, so it imports no tool. `clusters.py` opens the clusters, and gives
each the caches of the tools.
"""

import asyncio
from collections.abc import Iterable, Mapping
from concurrent.futures import Executor
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Annotated, Protocol, cast

from fastapi import Depends, Request
from starlette.concurrency import run_in_threadpool

from ganger.api.access import CLUSTER_KEY, user_access_of
from ganger.api.kubernetes.list_cache import ListCache
from ganger.api.kubernetes.watch_stream import WatchBroadcaster
from ganger.api.log_stream import LogGrowthWaiter
from ganger.api.pages.page_cache import PageCache
from ganger.api.pages.update_pacer import UpdatePacer
from ganger.domain.errors import CorruptLog
from ganger.store.log_reader import LogReader
from ganger.worker.cluster_view import ClusterView
from ganger.worker.requests import RequestBatcher


@dataclass(frozen=True)
class ServedCluster:
    """An open cluster, with its queue of writes, its watch streams and its caches."""

    cluster: ClusterView
    """What readers see. Writers have their own State, in `requests`, so that no read waits for a write."""
    log: LogReader
    """The log that the followers and the cached answers are about."""
    requests: RequestBatcher
    tail: LogGrowthWaiter
    broadcast: WatchBroadcaster
    pages: PageCache
    page_updates: UpdatePacer
    tool_caches: Mapping[type, object]
    """The caches of `why` and the other tools, by their class."""
    lists: ListCache = field(default_factory=ListCache)
    user: str | None = None

    @property
    def is_behind(self) -> bool:
        """Whether this server has written or seen a commit that the readers' State lacks. Needs no query."""
        return self.cluster.position < self.cluster.log.seen.head.position

    @property
    def has_events(self) -> bool:
        """Whether this server knows of an event in the log. Needs no query."""
        return self.cluster.position > 0 or self.is_behind

    def catch_up(self) -> None:
        """Fold the commits that the readers' State is known to lack. Raises StoreError."""
        if self.is_behind:
            with suppress(CorruptLog):  # the past can still be read, and a reader of the present reports it
                self.cluster.refresh()

    def tool_cache[Cache](self, cls: type[Cache]) -> Cache:
        """Return this cluster's cache of the class `cls`. `Clusters` lists the classes."""
        return cast(Cache, self.tool_caches[cls])

    def as_user(self, user: str | None) -> ServedCluster:
        """The same cluster, where changes are logged under the name of `user`."""
        return self if user is None else replace(self, user=user)

    def close(self) -> None:
        """Answer the requests that were accepted, then close the cluster."""
        self.requests.close()
        self.tail.close()


def serve_cluster(
    cluster: ClusterView, requests: RequestBatcher, tool_caches: Iterable[object]
) -> ServedCluster:
    """Build a ServedCluster with a new log watcher and a new watch broadcaster."""
    store, stream = cluster.log.store, cluster.log.stream
    tail = LogGrowthWaiter(store, stream)
    return ServedCluster(
        cluster=cluster,
        log=cluster.log,
        requests=requests,
        tail=tail,
        broadcast=WatchBroadcaster(cluster, tail),
        pages=PageCache(cluster),
        page_updates=UpdatePacer(partial(store.change_feed.last_reported_position, stream)),
        tool_caches={type(cache): cache for cache in tool_caches},
    )


class ClusterOpener(Protocol):
    """The part of `Clusters` with which a request finds its cluster."""

    default: str
    """The name of the cluster for a path that selects none."""
    openers: Executor
    """The threads in which a request calls `open`, which can take minutes."""

    def get_if_open(self, name: str) -> ServedCluster | None: ...

    def open(self, name: str, *, must_exist: bool = False) -> ServedCluster: ...


async def get_existing_cluster(request: Request) -> ServedCluster:
    """The cluster that the path selects, with all writes that this server has answered. Raises NotFound."""
    served = await _get_cluster_as_it_is(request)
    if served.is_behind:
        await run_in_threadpool(served.catch_up)
    return served


async def _get_cluster_as_it_is(request: Request) -> ServedCluster:
    return await _resolve_cluster(request, must_exist=True)


async def _get_or_create_cluster(request: Request) -> ServedCluster:
    return await _resolve_cluster(request, must_exist=False)


async def _resolve_cluster(request: Request, *, must_exist: bool) -> ServedCluster:
    clusters: ClusterOpener = request.app.state.clusters
    name = request.scope.get(CLUSTER_KEY, clusters.default)
    served = clusters.get_if_open(name)
    if served is None or (must_exist and not served.has_events):
        opening = partial(clusters.open, name, must_exist=must_exist)
        served = await asyncio.get_running_loop().run_in_executor(clusters.openers, opening)
    return served.as_user(user_access_of(request).user)


ExistingCluster = Annotated[ServedCluster, Depends(get_existing_cluster)]
"""The cluster that the path selects; 404 if there is none. A stream calls `catch_up` for its later parts."""

LaggingCluster = Annotated[ServedCluster, Depends(_get_cluster_as_it_is)]
"""The same, but its State may be behind. Only for a route that writes, or that always calls `refresh`."""

AnyCluster = Annotated[ServedCluster, Depends(_get_or_create_cluster)]
"""The cluster that the path selects; a new one if there is none. Its State may be behind, too."""
