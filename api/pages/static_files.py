"""The files that pages load. Each part of a page has its own styles and script in `static/`."""

from hashlib import sha256

from fastapi import APIRouter, Request
from fastapi.responses import Response

from ganger.api.pages.links import ROOT
from ganger.api.pages.templating import SCRIPTS, STATIC
from ganger.domain.errors import NotFound

router = APIRouter(prefix=ROOT, include_in_schema=False)
"""These routes need no token. So they are not a PageRoute, which reads and names the cluster."""


@router.get("/style.css")
def style(request: Request) -> Response:
    """All style sheets as one, in the order of their names."""
    sheets = (path.read_bytes() for path in sorted(STATIC.glob("*.css")))
    return etag_response(request, b"\n".join(sheets), "text/css")


@router.get("/scripts/{file}")
def script(request: Request, file: str) -> Response:
    """One JavaScript module. It can import another as `./other.js`."""
    if file not in SCRIPTS:
        raise NotFound(f"there is no script {file}")
    return etag_response(request, (STATIC / file).read_bytes(), "text/javascript")


@router.get("/icon.svg")
def icon(request: Request) -> Response:
    """The icon of the pages in tabs and bookmarks."""
    return etag_response(request, (STATIC / "icon.svg").read_bytes(), "image/svg+xml")


def etag_response(request: Request, body: bytes, media_type: str) -> Response:
    """Respond with `body` and its ETag, or 304. Browsers always revalidate, so upgrades show at once."""
    tag = f'"{sha256(body).hexdigest()}"'
    headers = {"ETag": tag, "Cache-Control": "no-cache", "X-Content-Type-Options": "nosniff"}
    if tag in request.headers.get("if-none-match", ""):
        return Response(status_code=304, headers=headers)
    return Response(body, media_type=media_type, headers=headers)
