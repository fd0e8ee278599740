"""Signing in to the pages, and out. The cookie contains the token, so the server stores no sessions."""

import re
from typing import Final
from urllib.parse import parse_qsl, quote

from fastapi import APIRouter, Depends, Request
from fastapi.responses import RedirectResponse, Response
from starlette.concurrency import run_in_threadpool

from ganger.api.access import Authority, Unauthorized, access_policy_of
from ganger.api.auth.reviews import KubernetesAuthority
from ganger.api.auth.tokens import COOKIE, NoToken, parse_token
from ganger.api.bodies import read_body
from ganger.api.errors import unknown_route_error
from ganger.api.pages.frame import error_page
from ganger.api.pages.links import DOCS, ROOT, Links
from ganger.api.pages.quota import redirect_to_queue
from ganger.api.pages.templating import html_response
from ganger.domain.errors import BadRequest, Forbidden, Refused
from ganger.worker.error_status import http_status_code

MAX_TOKEN_BYTES: Final = 4000
"""Browsers drop a cookie of more than 4096 bytes."""

_OWN_PAGE: Final = re.compile(
    rf"(/clusters/[a-z0-9][a-z0-9.-]*)?({ROOT}|{DOCS})(/\w[\w.%:-]*)*(\?[!-~]*)?", re.ASCII
)


def _require_authority(request: Request) -> Authority:
    """Return the server's token authenticator. Raises NotFound if it asks for no token."""
    authority = access_policy_of(request).authority
    if authority is None:
        raise unknown_route_error()
    return authority


router = APIRouter(prefix=ROOT, include_in_schema=False, dependencies=[Depends(_require_authority)])


@router.get("/sign-in")
def sign_in_form(request: Request) -> Response:
    """The form for a token."""
    return _render_form(request, Links(request, None).to())


@router.post("/sign-in")
async def sign_in(request: Request) -> Response:
    """Keep a valid token in the cookie, and redirect to the page that the user wanted."""
    form = dict(parse_qsl((await read_body(request))[: 8 * MAX_TOKEN_BYTES].decode(errors="replace")))
    wanted = form["next"] if _OWN_PAGE.fullmatch(form.get("next", "")) else ROOT
    try:
        token = await run_in_threadpool(
            _parse_and_authenticate_token, _require_authority(request), form.get("token", "")
        )
    except Refused as refusal:
        return _render_form(request, wanted, refusal)
    reply = RedirectResponse(wanted, status_code=303)
    reply.set_cookie(COOKIE, token, httponly=True, samesite="lax", secure=_is_https(request))
    return reply


@router.get("/sign-out")
def sign_out_form() -> Response:
    """The button that signs out."""
    return _render_page("Sign out", None, wanted=None)


@router.post("/sign-out")
def sign_out(request: Request) -> Response:
    """Delete the cookie."""
    reply = RedirectResponse(f"{ROOT}/sign-in", status_code=303)
    reply.delete_cookie(COOKIE, httponly=True, samesite="lax", secure=_is_https(request))
    return reply


def is_ui_path(path: str) -> bool:
    return path in ("/", DOCS, ROOT) or path.startswith(f"{ROOT}/")


async def render_refusal_page(request: Request, refusal: Refused, *, may_use_pages: bool) -> Response:
    """Render the reason for a refusal. Only a user who `may_use_pages` gets the cluster's name and tabs."""
    if not may_use_pages:
        return _render_form(request, _link_to_refused_page(request), refusal)
    if not isinstance(refusal, Forbidden) or access_policy_of(request).authority is None:
        return await error_page(request, refusal)
    if redirect := redirect_to_queue(request):
        return redirect
    form = _form_values(request, _link_to_refused_page(request))
    return _allow_posting(await error_page(request, refusal, root=ROOT, **form))


def _link_to_refused_page(request: Request) -> str:
    links = Links(request, None)
    if request.scope["path"] == DOCS:
        page = links.docs()
    else:
        page = links.to(quote(request.scope["path"].removeprefix(ROOT).rstrip("/")))
    query = request.scope["query_string"].decode(errors="replace")
    return f"{page}?{query}" if query else page


def _parse_and_authenticate_token(authority: Authority, text: str) -> str:
    if len(text) > MAX_TOKEN_BYTES:
        raise BadRequest(f"token: Too long: may not be more than {MAX_TOKEN_BYTES} bytes, to fit in a cookie")
    token = parse_token(text)
    authority.authenticate(token)
    return token


def _is_https(request: Request) -> bool:
    """Whether the browser uses TLS, also if that ends at a proxy."""
    return request.url.scheme == "https" or request.headers.get("origin", "").startswith("https://")


def _render_form(request: Request, wanted: str, refusal: Refused | None = None) -> Response:
    title = "Sign in" if refusal is None or isinstance(refusal, Unauthorized) else "Not shown"
    return _render_page(title, refusal, **_form_values(request, wanted))


def _form_values(request: Request, wanted: str) -> dict[str, object]:
    authority = _require_authority(request)
    audiences = authority.audiences if isinstance(authority, KubernetesAuthority) else None
    return {"wanted": wanted, "audiences": audiences}


def _render_page(title: str, refusal: Refused | None, **values: object) -> Response:
    error = "" if refusal is None or isinstance(refusal, NoToken) else str(refusal)
    code = 200 if refusal is None else http_status_code(refusal)
    values |= {"title": title, "error": error, "root": ROOT, "has_token": isinstance(refusal, Forbidden)}
    page = html_response("sign_in.html", values, code=code)
    if isinstance(refusal, Unauthorized):
        page.headers["WWW-Authenticate"] = "Bearer"
    return _allow_posting(page)


def _allow_posting(page: Response) -> Response:
    # With `no-referrer` a form is sent with `Origin: null`, and refused as that of another site.
    page.headers["Referrer-Policy"] = "same-origin"
    return page
