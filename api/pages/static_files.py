"""The files that pages load. Each part of a page has its own styles and script in `static/`."""

from pathlib import Path
from typing import Final

from fastapi.responses import FileResponse, Response

from ganger.api.pages.frame import page_router

FOLDER: Final = Path(__file__).with_name("static")

router = page_router()


@router.get("/style.css")
def style() -> Response:
    """All style sheets as one, in the order of their names."""
    sheets = (path.read_bytes() for path in sorted(FOLDER.glob("*.css")))
    return Response(b"\n".join(sheets), media_type="text/css")


@router.get("/icon.svg")
async def icon() -> Response:
    """The icon of the pages in tabs and bookmarks."""
    return FileResponse(FOLDER / "icon.svg", media_type="image/svg+xml")
