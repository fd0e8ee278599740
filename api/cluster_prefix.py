"""Two additions that every path may have: `/clusters/{name}` before it selects another cluster than the
server's own, and a slash may stand at its end, since some clients send `/version/`."""

import re

from starlette.types import ASGIApp, Receive, Scope, Send

from ganger.api.access import CLUSTER_KEY
from ganger.api.errors import bad_value_error, error_response, unknown_route_error
from ganger.domain.errors import BadRequest, GangerError
from ganger.worker.cluster import CLUSTER_NAME, CLUSTER_NAME_RULE

_PREFIX = re.compile(r"/clusters/([^/]+)(/.*)?")


class ClusterPrefixMiddleware:
    """Strips `/clusters/{name}` and a final slash from paths. Refuses NUL, which PostgreSQL cannot store."""

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "http" and (refusal := _find_nul_byte_error(scope)) is not None:
            await error_response(refusal)(scope, receive, send)
            return
        if scope["type"] == "http" and (match := _PREFIX.fullmatch(scope["path"])):
            name, path = match[1], match[2] or "/"
            if not CLUSTER_NAME.fullmatch(name):
                await error_response(bad_value_error("cluster", name, CLUSTER_NAME_RULE))(
                    scope, receive, send
                )
                return
            scope = {**scope, "path": path, "raw_path": path.encode(), CLUSTER_KEY: name}
        if scope["type"] == "http" and scope["path"].endswith("/"):
            path = scope["path"].rstrip("/") or "/"
            scope = {**scope, "path": path, "raw_path": path.encode()}
        await self._app(scope, receive, send)


def _find_nul_byte_error(scope: Scope) -> GangerError | None:
    if "\0" in scope["path"]:
        return unknown_route_error()
    if b"%00" in scope["query_string"]:
        return BadRequest("the query contains NUL (%00), which no name and no value has")
    return None
