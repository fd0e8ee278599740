"""The application for another ASGI server, or for a test client. It owns its store and its workers."""

import atexit
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager

from ganger.api.access import AccessPolicy
from ganger.api.app import Application, attach_clusters, create_app
from ganger.api.auth.policy_setup import access_policy_from_options
from ganger.api.auth.server_options import AccessOptions
from ganger.api.clusters import Clusters
from ganger.api.local_clients import LocalClientGuard
from ganger.audit.all_periods.keeper import keep_periods_in_background
from ganger.report.caches import fill_caches_in_background
from ganger.store.engine import open_store
from ganger.worker.clocks import SystemClock


def open_application(store_url: str, cluster_name: str, options: AccessOptions) -> Application:
    """Open a store, start its workers, and return their application.

    The end of a lifespan closes them, and the next lifespan opens them again. Without a lifespan, they run
    until the process ends. Without `options.auth`, only its own account and root get answers.
    Raises the errors of `access_policy_from_options`, StoreError and CorruptLog.
    """
    backend = _Backend(store_url, cluster_name, options)
    clusters, policy = backend.open()
    app = create_app(clusters, options.allowed_hosts, policy)
    if options.auth is None:
        app.add_middleware(
            LocalClientGuard, remedy="to let others in, give create_app an `auth`, with a value of --auth"
        )
    app.router.lifespan_context = backend.lifespan
    return app


class _Backend:
    """The store, the workers and the access policy behind an application."""

    def __init__(self, store_url: str, cluster_name: str, options: AccessOptions) -> None:
        self._store_url = store_url
        self._cluster_name = cluster_name
        self._options = options
        self._resources: ExitStack | None = None
        """None while the store is closed."""

    def open(self) -> tuple[Clusters, AccessPolicy]:
        read_only = self._options.read_only
        with ExitStack() as opening:
            policy = opening.enter_context(access_policy_from_options(self._options, self._cluster_name))
            store = open_store(self._store_url, create=not read_only, read_only=read_only)
            opening.callback(store.close)
            clusters = Clusters(store, self._cluster_name, clock=SystemClock, work=not read_only)
            opening.callback(clusters.close)
            if not read_only:
                opening.enter_context(fill_caches_in_background(store))
                opening.enter_context(keep_periods_in_background(store))
            self._resources = opening.pop_all()
        atexit.register(self.close)  # else the next process would wait for the workers' leases to expire
        return clusters, policy

    def close(self) -> None:
        atexit.unregister(self.close)
        resources, self._resources = self._resources, None
        if resources is not None:
            resources.close()

    @asynccontextmanager
    async def lifespan(self, app: Application) -> AsyncIterator[None]:
        if self._resources is None:
            attach_clusters(app, *self.open())
        try:
            yield
        finally:
            self.close()
