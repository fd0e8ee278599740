"""Filters and groups show a cause in words, and keep its code in the URL."""

import pytest

from ganger.interpreting.findings.cause_titles import TITLES, cause_title
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Stage
from ganger.why.checks.registry import checks_of
from support.objects.build import node, pod
from support.pages.html_pages import Page
from support.running.api_world import GANGER_V1, Api

OF_ANY_STAGE = ("notRead", "nothingFound", "reported")


def test_every_code_has_a_title_of_its_own() -> None:
    codes = {code for stage in Stage for check in checks_of(stage) for code in check.codes}
    codes |= {code for name, code in vars(Code).items() if name.isupper()}
    general = {f"{stage}.{name}" for stage in Stage for name in OF_ANY_STAGE}
    assert TITLES.keys() == codes - general
    titles = [cause_title(code) for code in codes | general]
    assert len(set(titles)) == len(titles)
    assert not [title for title in titles if "." in title]


@pytest.mark.parametrize(
    ("code", "title"),
    [
        ("scheduling.licenceMissing", "Licence missing (scheduling)"),
        ("not examined", "Not examined"),
        ("SCHEDULING.RESOURCES", TITLES[Code.SCHEDULING_RESOURCES]),
    ],
)
def test_other_code_or_spelling_is_put_into_words(code: str, title: str) -> None:
    assert cause_title(code) == title


@pytest.mark.parametrize("path", ["/ui", "/ui/decisions"])
def test_list_shows_summary_and_title_and_links_to_the_code(api: Api, path: str) -> None:
    api.served.requests.cluster.apply([node("n", gpu=8), pod("choosy", nodeSelector={"zone": "z"})])
    api.settle()
    cause = api.get(f"{GANGER_V1}/why")["items"][0]["findings"][0]
    page = Page(api.client.get(path).text)
    assert cause["summary"] in page.text
    assert cause_title(cause["code"]) in page.text
    (link,) = (each for each in page.links if each.endswith(f"cause={cause['code']}"))
    assert cause["summary"] in Page(api.client.get(link).text).text
