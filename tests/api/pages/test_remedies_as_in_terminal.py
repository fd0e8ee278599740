"""A page offers the remedies of the terminal, in the same order and with the same commands."""

import html
import re

import pytest

from ganger.cli.main import run
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.api_world import GANGER_V1, Api

SAVED = ("jobset", "kai", "kueue", "kueue-lent", "leaderworkerset", "native", "pending", "volcano")


def _in_order(text: str, wanted: list[str]) -> list[str]:
    """Return those of `wanted` that `text` has, in the order in which it has them."""
    text = " ".join(text.split())
    return sorted((each for each in wanted if each in text), key=text.index)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("saved", SAVED)
def test_page_offers_the_remedies_of_the_terminal(
    api: Api, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, saved: str
) -> None:
    monkeypatch.setenv("COLUMNS", "200")  # a narrow terminal leaves out the remedies that do not fit
    file = REPO / "examples" / "clusters" / f"{saved}.json"
    with open_file_source(file, file.name, ReadTally()) as source:
        write_sources_to_log(api.served.cluster, api.clock, [source])
    job = api.get(f"{GANGER_V1}/why")["items"][0]["job"]
    kind, namespace, name = job["kind"].lower(), job["namespace"], job["name"]
    path = f"/namespaces/{namespace}/{kind}s/{name}"
    remedies = [each["change"] for each in api.get(f"{GANGER_V1}{path}/why")["wouldHelp"]]
    assert remedies
    section = api.client.get(f"/ui{path}").text.partition("<h2>Would help</h2>")[2].partition("</section>")[0]

    def terminal(*options: str) -> str:
        run(["why", f"{kind}/{name}", "-n", namespace, "-f", str(file), *options])
        return capsys.readouterr().out.partition("Would help")[2]

    def commands_on_page(part: str) -> list[str]:
        blocks = map(html.unescape, re.findall(r"<pre[^>]*>(.*?)</pre>", part, re.DOTALL))
        return [line for block in blocks for line in block.splitlines() if line.startswith("kubectl ")]

    short, offered = terminal(), section.partition("<details")[0]
    assert _in_order(Page(offered).text, remedies) == _in_order(short, remedies)
    assert commands_on_page(offered) == re.findall(r"^ +(kubectl .*)", short, re.MULTILINE)
    assert set(_in_order(Page(section).text, remedies)) == set(_in_order(terminal("--level", "2"), remedies))
