"""The check before every request: a valid token, the cluster, and the rights that the route needs.

The guard finds the route with the application's own patterns, in their order. So no spelling of a path is
checked as one route and answered by another. It stands before the fast path, and before a cluster is opened.

A route without a rule is refused. A FastAPI dependency could not do this job: it would run after the request
has taken a slot, and the fast path would skip it.
"""

from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from fastapi.routing import iter_route_contexts
from starlette.concurrency import run_in_threadpool
from starlette.datastructures import MutableHeaders
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ganger.api.access import (
    ACCESS_KEY,
    CLUSTER_KEY,
    UNRESTRICTED,
    Authority,
    UserAccess,
    access_policy_of,
    user_access_of,
)
from ganger.api.auth.rules import OPEN_PATHS, READ_ONLY_POSTS, UI_RIGHT, access_rules_by_route
from ganger.api.auth.sign_in import is_ui_path, render_refusal_page
from ganger.api.auth.tokens import READ_METHODS, extract_token
from ganger.api.errors import UnknownPath, WrongPath, error_response, wrong_method_error
from ganger.api.line_streams import NDJSON
from ganger.api.suggestions import with_suggestion
from ganger.domain.errors import Forbidden, NotFound, Refused

RECHECK_US: Final = 1_000_000


class AuthGuard:
    """ASGI middleware that passes on only the requests that the server's AccessPolicy allows."""

    def __init__(self, app: ASGIApp, routes: Sequence[BaseRoute]) -> None:
        self._app = app
        self._rules = access_rules_by_route()
        self._routes = [
            (route.path_regex, route.methods or (), route.path) for route in iter_route_contexts(routes)
        ]

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            answer = await self._authorize_and_choose_app(scope) if scope["type"] == "http" else self._app
        except Refused as refusal:
            if isinstance(refusal, WrongPath):
                refusal = await with_suggestion(Request(scope), refusal)
            answer = await _answer_refusal(Request(scope), refusal)
        await answer(scope, receive, send)

    async def _authorize_and_choose_app(self, scope: Scope) -> ASGIApp:
        """Authorize the request, store the user's rights in its scope, and return the ASGI app to call.

        Raises a Refused error if the request is not allowed.
        """
        policy, answer = access_policy_of(scope), self._app
        if policy.authority is None:
            scope[ACCESS_KEY] = UNRESTRICTED
            if _wants_page(Request(scope)):
                self._match_route(scope)  # the application would answer an unknown path with JSON
        else:
            path, parameters = self._match_route(scope)
            if path in OPEN_PATHS:
                return answer
            request = Request({**scope, "path_params": parameters})
            scope[ACCESS_KEY] = await run_in_threadpool(self._authorize, policy.authority, request, path)
            answer = partial(self._serve_authenticated, policy.authority)
        if scope["method"] not in READ_METHODS and scope["path"] not in READ_ONLY_POSTS:
            policy.check_writable()
        return answer

    async def _serve_authenticated(
        self, authority: Authority, scope: Scope, receive: Receive, send: Send
    ) -> None:
        def recheck_rights() -> None:
            _authenticate_request(authority, Request(scope)).require_rights(
                *user_access_of(scope).rights_granted_so_far()
            )

        async def send_with_no_store(message: Message) -> None:
            if message["type"] == "http.response.start":  # a cache would show it to other users
                MutableHeaders(scope=message)["Cache-Control"] = "no-store"
            await send(message)

        answer = partial(self._app, scope, receive)
        await _stream_while_authorized(
            answer, send_with_no_store, recheck_rights, access_policy_of(scope).now_us
        )

    def _match_route(self, scope: Scope) -> tuple[str, dict[str, str]]:
        """The path of the route that would answer, and the values of its parameters."""
        is_known = False
        for pattern, methods, path in self._routes:
            if path and (match := pattern.match(scope["path"])):
                if _method_of_route(scope) in methods:
                    return path, match.groupdict()
                is_known = True
        raise wrong_method_error() if is_known else UnknownPath()

    def _authorize(self, authority: Authority, request: Request, path: str) -> UserAccess:
        access = _authenticate_request(authority, request)
        route = f"{_method_of_route(request.scope)} {path}"
        if route not in self._rules:
            raise Forbidden(f"forbidden: there is no right for {route}")
        access.require_rights(*self._rules[route](request))
        return access


def _wants_page(request: Request) -> bool:
    has_tokens = access_policy_of(request).authority is not None
    return is_ui_path(request.scope["path"]) and (
        has_tokens or "text/html" in request.headers.get("accept", "")
    )


async def _answer_refusal(request: Request, refusal: Refused) -> Response:
    if not _wants_page(request):
        return error_response(refusal)
    authority = access_policy_of(request).authority
    if authority is not None and isinstance(refusal, Forbidden | NotFound):
        with suppress(Refused):  # then the page is the one that everyone can see
            request.scope[ACCESS_KEY] = await run_in_threadpool(_authorize_for_pages, authority, request)
    page = await render_refusal_page(request, refusal, may_use_pages=ACCESS_KEY in request.scope)
    page.headers["Cache-Control"] = "no-store"
    return page


def _authorize_for_pages(authority: Authority, request: Request) -> UserAccess:
    access = _authenticate_request(authority, request)
    access.require_rights(UI_RIGHT)
    return access


def _method_of_route(scope: Scope) -> str:
    """FastAPI answers HEAD with the route for GET."""
    method: str = scope["method"]
    return "GET" if method == "HEAD" else method


def _authenticate_request(authority: Authority, request: Request) -> UserAccess:
    access = UserAccess(authority.authenticate(extract_token(request)))
    access.require_cluster_access(request.scope.get(CLUSTER_KEY, request.app.state.clusters.default))
    return access


# Ends a watch or a stream of events when its token has expired, or one of its rights is gone.
#
# The check stands before sending. So an idle stream costs nothing, and no data passes without a recent check.
# The client of a watch sees a normal end, and its next request gets the reason. A `LineStream` is cut off.


class _AccessEnded(Exception):
    """Raised to end a streaming response whose user has lost access. No route handles it."""


async def _stream_while_authorized(
    answer: Callable[[Send], Awaitable[None]],
    send: Send,
    check: Callable[[], None],
    now_us: Callable[[], int],
) -> None:
    """Stream a response, rechecking the user's rights every second; end it if they are lost."""
    checked_at = now_us()
    is_line_stream = False

    async def send_if_authorized(message: Message) -> None:
        nonlocal checked_at, is_line_stream
        if message["type"] == "http.response.start":
            is_line_stream = MutableHeaders(scope=message).get("content-type") == NDJSON
        if message.get("more_body") and now_us() - checked_at >= RECHECK_US:
            try:
                await run_in_threadpool(check)
            except Refused as refusal:
                raise _AccessEnded from refusal
            checked_at = now_us()
        await send(message)

    try:
        await answer(send_if_authorized)
    except* _AccessEnded:
        if not is_line_stream:
            await send({"type": "http.response.body", "body": b""})
