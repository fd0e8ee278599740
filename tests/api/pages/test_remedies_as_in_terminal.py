"""A page offers the remedies of the terminal, in the same order and with the same commands."""

import html
import re
from collections.abc import Callable
from functools import partial

import msgspec
import pytest

from ganger.cli.main import run
from ganger.cli.text.why import render_why
from ganger.domain.kube.phrase import Ref
from ganger.store.engine import Store
from ganger.store.files.importing import import_log
from ganger.why.answer.explanation import Explanation
from support.objects.build import group, node, pod
from support.pages.html_pages import Page
from support.pages.served_examples import CLUSTERS, SAVED, serve_saved
from support.paths import REPO
from support.running.api_world import GANGER_V1, Api

WITH_WAITING_JOB = ("jobset", "kai", "kueue", "kueue-lent", "leaderworkerset", "native", "pending", "volcano")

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
@pytest.mark.parametrize("saved", WITH_WAITING_JOB)
def test_page_offers_the_remedies_of_the_terminal(api: Api, terminal: Terminal, saved: str) -> None:
    file = CLUSTERS / f"{saved}.json"
    serve_saved(api, file)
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


def _assert_page_has_printed_remedies(api: Api, subject: str) -> list[str]:
    """Compare the page of an object with the terminal's text, and return the offered remedies."""
    ref = Ref.parse(subject)
    path = f"/namespaces/{ref.namespace}/{ref.kind.lower()}s/{ref.name}"
    page = api.client.get(f"/ui{path}").raise_for_status().text
    answer = msgspec.convert(api.get(f"{GANGER_V1}{path}/why"), Explanation)  # as `why --server` does
    _, has_help, printed = render_why(answer).plain.partition("Would help")
    _, has_section, section = page.partition("<h2>Would help</h2>")
    assert bool(has_section) is bool(has_help), subject
    section = section.partition("</section>")[0]
    remedies = [each.change.replace("`", "") for each in answer.would_help]
    offered = _in_order(Page(section.partition("<details")[0]).text, remedies)
    assert offered == _in_order(printed.replace("`", ""), remedies), subject
    for link in Page(section).links:
        if "/whatif" in link:
            assert "could not simulate" not in api.client.get(link).raise_for_status().text, link
    return offered


@pytest.mark.slow(ci_one_in=3)
@pytest.mark.parametrize("saved", SAVED)
def test_jobs_gangs_and_pods_offer_the_remedies_of_the_terminal(api: Api, saved: str) -> None:
    serve_saved(api, CLUSTERS / f"{saved}.json")
    state = api.served.cluster.state
    one_each = {each.group or key.rpartition("-")[0]: key for key, each in state.pods.items()}
    for kind, keys in (
        ("CompositePodGroup", state.composites),
        ("PodGroup", state.groups),
        ("Pod", one_each.values()),
    ):
        for key in list(keys):
            _assert_page_has_printed_remedies(api, f"{kind}/{key}")
    for job in (each["job"] for each in api.get(f"{GANGER_V1}/why")["items"]):
        _assert_page_has_printed_remedies(api, f"{job['kind']}/{job['namespace']}/{job['name']}")


@pytest.mark.parametrize(
    ("pods", "subject"),
    [
        ([pod(name, group="g", schedulerName="other") for name in "ab"], "PodGroup/default/g"),
        ([pod(name, group="g", schedulerName="other") for name in "ab"], "Pod/default/a"),
        ([], "PodGroup/default/g"),
        ([pod("a", group="absent")], "Pod/default/a"),
    ],
    ids=["gang of another scheduler", "Pod of another scheduler", "no Pods", "no group"],
)
def test_object_that_is_in_no_queue_has_remedies(api: Api, pods: list[dict], subject: str) -> None:
    api.served.requests.cluster.apply([node("n1"), group("g", min_count=2), *pods])
    api.settle()
    assert _assert_page_has_printed_remedies(api, subject)
