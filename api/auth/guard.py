"""The check before every request: a valid token, the cluster, and the rights that the route needs.

The guard finds the route with the application's own patterns, in their order. So no spelling of a path is
checked as one route and answered by another. It stands before the fast path, and before a cluster is opened.
"""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from typing import Final

from fastapi.routing import iter_route_contexts
from starlette.concurrency import run_in_threadpool
from starlette.datastructures import MutableHeaders
from starlette.requests import Request
from starlette.routing import BaseRoute
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ganger.api.access import (
    ACCESS,
    UNRESTRICTED,
    Authority,
    UserAccess,
    access_of,
    policy_of,
)
from ganger.api.auth.rules import OPEN_PATHS, QUESTIONS_BY_POST, access_rules
from ganger.api.auth.sign_in import is_page, refusal_page
from ganger.api.auth.tokens import READING, token_in
from ganger.api.cluster_prefix import KEY
from ganger.api.errors import no_such_method, no_such_route, status_reply
from ganger.domain.errors import Forbidden, Refused

RECHECK_US: Final = 1_000_000


class Guard:
    """Passes to `app`, which has `routes`, the requests that the server's AccessPolicy allows."""

    def __init__(self, app: ASGIApp, routes: Sequence[BaseRoute]) -> None:
        self._app = app
        self._rules = access_rules()
        self._routes = [
            (route.path_regex, route.methods or (), route.path) for route in iter_route_contexts(routes)
        ]

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        try:
            answer = await self._admit(scope) if scope["type"] == "http" else self._app
        except Refused as refusal:
            as_page = policy_of(scope).authority is not None and is_page(scope["path"])
            answer = refusal_page(Request(scope), refusal) if as_page else status_reply(refusal)
        await answer(scope, receive, send)

    async def _admit(self, scope: Scope) -> ASGIApp:
        """What answers the request, whose access is then in `scope`. Raises a Refused."""
        policy, answer = policy_of(scope), self._app
        if policy.authority is None:
            scope[ACCESS] = UNRESTRICTED
        else:
            path, parameters = self._route_of(scope)
            if path in OPEN_PATHS:
                return answer
            request = Request({**scope, "path_params": parameters})
            scope[ACCESS] = await run_in_threadpool(self._authorize, policy.authority, request, path)
            answer = partial(self._answer_user, policy.authority)
        if scope["method"] not in READING and scope["path"] not in QUESTIONS_BY_POST:
            policy.check_writable()
        return answer

    async def _answer_user(self, authority: Authority, scope: Scope, receive: Receive, send: Send) -> None:
        def check() -> None:
            _access_by(authority, Request(scope)).require(*access_of(scope).granted())

        async def send_uncached(message: Message) -> None:
            if message["type"] == "http.response.start":  # a cache would show it to other users
                MutableHeaders(scope=message)["Cache-Control"] = "no-store"
            await send(message)

        answer = partial(self._app, scope, receive)
        await _answer_while_allowed(answer, send_uncached, check, policy_of(scope).now_us)

    def _route_of(self, scope: Scope) -> tuple[str, dict[str, str]]:
        """The path of the route that would answer, and the values of its parameters."""
        is_known = False
        for pattern, methods, path in self._routes:
            if path and (match := pattern.match(scope["path"])):
                if scope["method"] in methods:
                    return path, match.groupdict()
                is_known = True
        raise no_such_method() if is_known else no_such_route()

    def _authorize(self, authority: Authority, request: Request, path: str) -> UserAccess:
        access = _access_by(authority, request)
        route = f"{'GET' if request.method == 'HEAD' else request.method} {path}"
        if route not in self._rules:
            raise Forbidden(f"forbidden: there is no right for {route}")
        access.require(*self._rules[route](request))
        return access


def _access_by(authority: Authority, request: Request) -> UserAccess:
    access = UserAccess(authority.account_of(token_in(request)))
    access.require_cluster(request.scope.get(KEY, request.app.state.clusters.default))
    return access


# Ends a watch or a stream of events when its token has expired, or one of its rights is gone.
#
# The check stands before sending. So an idle stream costs nothing, and no data passes without a recent check.
# The client sees a normal end. Its next request gets the reason.


class _AccessEnded(Exception):
    """Stops the application. It has no handler for this error."""


async def _answer_while_allowed(
    answer: Callable[[Send], Awaitable[None]],
    send: Send,
    check: Callable[[], None],
    now_us: Callable[[], int],
) -> None:
    """Let `answer` use `send` until `check`, which has just passed, raises a Refused."""
    checked_at = now_us()

    async def send_checked(message: Message) -> None:
        nonlocal checked_at
        if message.get("more_body") and now_us() - checked_at >= RECHECK_US:
            try:
                await run_in_threadpool(check)
            except Refused as refusal:
                raise _AccessEnded from refusal
            checked_at = now_us()
        await send(message)

    try:
        await answer(send_checked)
    except* _AccessEnded:
        await send({"type": "http.response.body", "body": b""})
