"""The page `/docs`: Swagger UI for the server's own OpenAPI document.

FastAPI's own page loads it from a CDN, which fails without internet, and lets another site's script see
tokens. The page of fastapi-swagger needs an inline script, so only two of its files are served.
"""

from importlib.resources import files
from typing import Final

from fastapi import APIRouter, Request
from fastapi.responses import Response

from ganger.api.pages.links import DOCS, ROOT
from ganger.api.pages.static_files import etag_response
from ganger.api.pages.templating import STATIC, html_response
from ganger.domain.errors import NotFound

router = APIRouter(prefix=DOCS, include_in_schema=False)

_SWAGGER_UI: Final = files("fastapi_swagger.resources")
_LICENSES: Final = files("ganger.api") / "swagger_ui_licenses"
"""Unchanged files of the npm package swagger-ui-dist 5.34.0, which fastapi-swagger leaves out."""

_FILES: Final = {
    "swagger-ui-bundle.js": (_SWAGGER_UI, "text/javascript"),
    "swagger-ui.css": (_SWAGGER_UI, "text/css"),
    "docs.mjs": (STATIC, "text/javascript"),  # not `.js`, or each page would load it
    "LICENSE": (_LICENSES, "text/plain"),
    "NOTICE": (_LICENSES, "text/plain"),
    "swagger-ui-bundle.js.LICENSE.txt": (_LICENSES, "text/plain"),
}
"""The folder and the media type of each file that the page loads or links."""

_CONTENT_SECURITY_POLICY: Final = (
    "default-src 'none'; style-src 'self'; img-src 'self' data:; form-action 'none'; "
    "script-src 'self'; connect-src 'self'; base-uri 'none'; frame-ancestors 'none'"
)
"""Unlike the policy of the other pages, it allows `data:`, for the icons in Swagger UI's style sheet."""


@router.get("")
def docs() -> Response:
    """Return the page, which has no content until its script runs."""
    page = html_response("docs.html", {"docs": DOCS, "root": ROOT})
    page.headers["Content-Security-Policy"] = _CONTENT_SECURITY_POLICY
    return page


@router.get("/{file}")
def docs_file(request: Request, file: str) -> Response:
    """Return a script, the style sheet or a licence of the page."""
    if file not in _FILES:
        raise NotFound(f"there is no file {file}")
    folder, media_type = _FILES[file]
    return etag_response(request, (folder / file).read_bytes(), media_type)
