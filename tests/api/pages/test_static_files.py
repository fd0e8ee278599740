"""The styles, scripts and icon of the pages."""

import re

import pytest

from ganger.api.pages.templating import SCRIPTS
from support.running.api_world import Api

MODULES = [f"/ui/scripts/{name}" for name in SCRIPTS]


@pytest.mark.parametrize("path", ["/ui/style.css", "/ui/icon.svg", *MODULES])
def test_static_file_returns_304_if_the_browser_has_its_etag(api: Api, path: str) -> None:
    first = api.client.get(path, headers={"If-None-Match": '"older"'})
    again = api.client.get(path, headers={"If-None-Match": f"W/{first.headers['etag']}"})
    assert (first.status_code, again.status_code, again.content) == (200, 304, b"")


def test_a_page_loads_every_script_as_a_module(api: Api) -> None:
    assert re.findall('<script type="module" src="(.*?)"', api.client.get("/ui").text) == MODULES


@pytest.mark.parametrize("file", ["none.js", "base.css", "..%2Fframe.py"])
def test_scripts_route_returns_404_for_any_other_file(api: Api, file: str) -> None:
    assert api.client.get(f"/ui/scripts/{file}").status_code == 404
