"""A page offers the remedies of the terminal, in the same order and with the same commands."""

import html
import re
from collections.abc import Callable
from functools import partial

import pytest

from ganger.cli.main import run
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.engine import Store
from ganger.store.files.importing import import_log
from support.pages.html_pages import Page
from support.paths import REPO
from support.running.api_world import GANGER_V1, Api

SAVED = ("jobset", "kai", "kueue", "kueue-lent", "leaderworkerset", "native", "pending", "volcano")

Terminal = Callable[..., str]


@pytest.fixture
def terminal(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Terminal:
    """Run `why`, and return its text from the remedies on."""
    monkeypatch.setenv("COLUMNS", "100")

    def why(*words: str) -> str:
        run(["why", *words])
        return capsys.readouterr().out.partition("Would help")[2]

    return why


def _in_order(text: str, wanted: list[str]) -> list[str]:
    """Return those of `wanted` that `text` has, in the order in which it has them."""
    text = " ".join(text.split())
    return sorted((each for each in wanted if each in text), key=text.index)


def _assert_same_remedies(page: str, why: Terminal, would_help: list[dict]) -> None:
    remedies = [each["change"] for each in would_help]
    section = page.partition("<h2>Would help</h2>")[2].partition("</section>")[0]
    short, whole, offered = why(), why("--level", "2"), section.partition("<details")[0]
    assert _in_order(Page(offered).text, remedies) == _in_order(short, remedies) != []
    assert set(_in_order(Page(section).text, remedies)) == set(_in_order(whole, remedies))

    blocks = map(html.unescape, re.findall(r"<pre[^>]*>(.*?)</pre>", offered, re.DOTALL))
    commands = [line for block in blocks for line in block.splitlines() if line.startswith("kubectl ")]
    printed = re.findall(r"^ +(kubectl .*)", short, re.MULTILINE)
    assert commands[: len(printed)] == printed  # a full screen loses the commands of its last remedies
    assert bool(commands) is bool(printed)
    assert all(each in whole for each in commands)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("saved", SAVED)
def test_page_offers_the_remedies_of_the_terminal(api: Api, terminal: Terminal, saved: str) -> None:
    file = REPO / "examples" / "clusters" / f"{saved}.json"
    with open_file_source(file, file.name, ReadTally()) as source:
        write_sources_to_log(api.served.cluster, api.clock, [source])
    job = api.get(f"{GANGER_V1}/why")["items"][0]["job"]
    kind, namespace, name = job["kind"].lower(), job["namespace"], job["name"]
    path = f"/namespaces/{namespace}/{kind}s/{name}"
    _assert_same_remedies(
        api.client.get(f"/ui{path}").text,
        partial(terminal, f"{kind}/{name}", "-n", namespace, "-f", str(file)),
        api.get(f"{GANGER_V1}{path}/why")["wouldHelp"],
    )


def test_later_remedy_that_deletes_running_work_has_no_command(
    api: Api, sqlite_store: Store, terminal: Terminal
) -> None:
    file = REPO / "examples" / "incidents" / "too-few-gpus.jsonl"
    with file.open("rb") as log:
        import_log(sqlite_store, "incident", log)
    path, at = "/namespaces/research/podgroups/llama-pretrain", "2026-03-02T10:40:00Z"
    page = api.client.get(f"/clusters/incident/ui{path}?at={at}").text
    would_help = api.get(f"/clusters/incident{GANGER_V1}{path}/why?at={at}")["wouldHelp"]
    assert any(each["kind"] == "delete" and each["commands"] for each in would_help[1:])
    assert "kubectl delete" not in page
    why = partial(terminal, "podgroup/llama-pretrain", "-n", "research", "-f", str(file))
    _assert_same_remedies(page, why, would_help)
