"""The search field of the pages."""

from fastapi import Request
from fastapi.responses import RedirectResponse, Response

from ganger.api.clusters import Existing
from ganger.api.pages.frame import At, page_router
from ganger.api.pages.links import Links
from ganger.api.subjects import subject_of

router = page_router()


@router.get("/find")
def find(request: Request, served: Existing, object: str = "", at: At = None) -> Response:  # noqa: A002
    """Redirect to the page of the object in the search field."""
    return RedirectResponse(Links(request, at).of(subject_of(object.strip())))
