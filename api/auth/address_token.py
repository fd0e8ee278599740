"""The token in the address that `ganger ui` prints where the system cannot tell who owns a connection."""

from hashlib import sha256
from hmac import compare_digest
from typing import Final

from starlette.requests import Request
from starlette.responses import RedirectResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

from ganger.api.errors import error_response
from ganger.api.local_clients import PROBE_PATHS, STRANGER_KEY
from ganger.api.pages.links import ROOT
from ganger.domain.errors import Forbidden

TOKEN_PARAMETER: Final = "token"


def single_use_token_of(token: str) -> str:
    """Return the token with which a browser is started. Other accounts can read its command line."""
    return sha256(token.encode()).hexdigest()


class AddressTokenGuard:
    """ASGI middleware that answers only those who have `token`. The probes answer everyone.

    A browser brings it in the first address, and then in a cookie. A program sends it as a bearer token.
    """

    def __init__(self, app: ASGIApp, token: str) -> None:
        self._app = app
        self._token = token
        self._single_use_token = single_use_token_of(token)
        self._is_used = False

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        response = self._redirect_or_refuse(Request(scope)) if scope["type"] == "http" else None
        await (response or self._app)(scope, receive, send)

    def _redirect_or_refuse(self, request: Request) -> Response | None:
        cookie = f"ganger-ui-{request.scope['server'][1]}"  # a browser has one set of cookies for all ports
        in_address = request.query_params.get(TOKEN_PARAMETER, "")
        if self._is_token(in_address) or self._spend_single_use_token(in_address):
            redirect = RedirectResponse(ROOT, status_code=303)
            redirect.set_cookie(cookie, self._token, httponly=True, samesite="lax")
            return redirect
        bearer = request.headers.get("authorization", "").removeprefix("Bearer ")
        if self._is_token(bearer) or self._is_token(request.cookies.get(cookie, "")):
            return None
        if request.scope["path"] in PROBE_PATHS:
            request.scope[STRANGER_KEY] = True
            return None
        return error_response(Forbidden("forbidden: open the whole address that `ganger ui` has printed"))

    def _is_token(self, text: str) -> bool:
        return compare_digest(text.encode(), self._token.encode())

    def _spend_single_use_token(self, text: str) -> bool:
        if self._is_used or not compare_digest(text.encode(), self._single_use_token.encode()):
            return False
        self._is_used = True
        return True
