"""The FastAPI application: all routes, and errors as Kubernetes' Status objects."""

from collections.abc import Collection
from typing import Any

from fastapi import Depends, FastAPI

from ganger.api.access import AccessPolicy
from ganger.api.auth import sign_in
from ganger.api.auth.guard import AuthGuard
from ganger.api.auth.rules import OPEN_PATHS
from ganger.api.body_turns import BodyLimits, BodyTurns
from ganger.api.cluster_prefix import ClusterPrefixMiddleware
from ganger.api.clusters import Clusters
from ganger.api.compression import GzipMiddleware
from ganger.api.concurrency_limits import ServerConcurrencyLimits
from ganger.api.cross_site import CrossSiteGuard
from ganger.api.docs_page import router as docs_page
from ganger.api.errors import add_error_handlers
from ganger.api.kubernetes.fast_path import FastPath
from ganger.api.kubernetes.object_schemas import object_schemas
from ganger.api.pages import routes as pages
from ganger.api.replies import JSON
from ganger.api.response_schemas import response_schemas
from ganger.api.routers import (
    attempts,
    changes,
    config,
    diff,
    disagreements,
    discovery,
    export,
    find,
    health,
    history,
    index,
    kube_events,
    log,
    objects,
    periods,
    queue,
    rejections,
    replay,
    report,
    state,
    timeline,
    whatif,
    why,
)
from ganger.api.schemas import Status, schema_ref
from ganger.api.suggestions import add_wrong_path_handlers
from ganger.api.tenants.answers import TenantFilter
from ganger.api.url_parameters import reject_unknown_parameters
from ganger.domain.nodes.plugins.installed import set_plugin_loader
from ganger.domain.scheduler_version import VERSION
from ganger.worker.load_plugins import load_installed_plugin

_DESCRIPTION = """
Kubernetes' paths, bodies and error objects for its kinds. ganger's own routes are under `/ganger/v1`.
`resourceVersion` is a position of the event log. With `/clusters/{name}` before a path, the request is for
another cluster than the server's own.
"""

_TOKEN_SCHEME = {
    "type": "http",
    "scheme": "bearer",
    "description": "Needed if the server runs with `--auth`.",
}

_REFUSALS_OF_EVERY_ROUTE = {
    "401": "The token is missing, unknown or expired",
    "403": "Forbidden",
    "503": "The store cannot be used, or the token and its rights cannot be checked",
}


class Application(FastAPI):
    """FastAPI, except that a wrong parameter is answered with 400, not 422."""

    def openapi(self) -> dict[str, Any]:
        """The OpenAPI document."""
        if self.openapi_schema is None:
            document = super().openapi()
            schemas = document["components"]["schemas"] = response_schemas() | object_schemas()
            document["components"]["securitySchemes"] = {"token": _TOKEN_SCHEME}
            document["security"] = [{"token": []}, {}]  # the empty alternative: a server without `--auth`
            for path, operations in document["paths"].items():
                for operation in operations.values():
                    _declare_access(path, operation)
                    for body in operation.get("requestBody", {}).get("content", {}).values():
                        schemas |= body["schema"].pop("$defs", {})
                    if "HTTPValidationError" in str(operation["responses"].get("422")):
                        del operation["responses"]["422"]
        return super().openapi()


def _declare_access(path: str, operation: dict[str, Any]) -> None:
    """Add the answers of the AuthGuard, which stands before every route whose path is not open."""
    if path in OPEN_PATHS:
        operation["security"] = []
        return
    for code, description in _REFUSALS_OF_EVERY_ROUTE.items():
        refusal = {"description": description, "content": {JSON: {"schema": schema_ref(Status)}}}
        operation["responses"].setdefault(code, refusal)


def create_app(
    clusters: Clusters,
    allowed_hosts: Collection[str] = (),
    policy: AccessPolicy | None = None,
    title: str = "",
) -> Application:
    """The application that serves `clusters`, which the caller closes.

    The `Host` of a request must be localhost, an IP address or in `allowed_hosts`. Without a `policy`,
    every request is allowed. With a `title`, the pages show it in place of the cluster's name.
    """
    app = Application(
        title="ganger",
        version=VERSION,
        description=_DESCRIPTION.strip(),
        license_info={"name": "Apache-2.0", "identifier": "Apache-2.0"},
        docs_url=None,
        redoc_url=None,
        redirect_slashes=False,
    )
    set_plugin_loader(load_installed_plugin)
    attach_clusters(app, clusters, policy or AccessPolicy())
    app.state.title = title
    ganger_routers = (
        index.router,
        history.router,
        why.router,
        find.router,
        queue.router,
        report.router,
        changes.router,
        config.router,
        diff.router,
        disagreements.router,
        export.router,
        whatif.router,
    )
    for router in (
        *ganger_routers,
        timeline.router,
        attempts.router,
        rejections.router,
        periods.router,
        log.router,
        state.router,
        replay.router,
    ):
        app.include_router(router, dependencies=[Depends(reject_unknown_parameters)])
    for module in (health, discovery):
        app.include_router(module.router)
    for router in (*objects.object_routers(), *kube_events.event_routers()):  # last, since they are many
        app.router.routes += router.routes  # `include_router` would build each route a second time
    app.include_router(docs_page)
    for router in (sign_in.router, *pages.ROUTERS):
        app.include_router(router)
    add_error_handlers(app)
    add_wrong_path_handlers(app)
    app.add_middleware(FastPath)
    app.add_middleware(TenantFilter)
    app.add_middleware(BodyTurns)
    app.add_middleware(AuthGuard, routes=app.routes)
    app.add_middleware(ClusterPrefixMiddleware)
    app.add_middleware(GzipMiddleware)
    app.add_middleware(CrossSiteGuard, names=allowed_hosts)
    return app


def attach_clusters(app: Application, clusters: Clusters, policy: AccessPolicy) -> None:
    """Make `app` serve `clusters` under `policy`, from its next request on."""
    app.state.clusters = clusters
    app.state.policy = policy
    app.state.slots = ServerConcurrencyLimits()
    app.state.body_limits = BodyLimits()
    if policy.authority is not None:
        clusters.index_names()
