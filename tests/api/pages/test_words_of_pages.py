"""A page shows no backticks, and names its controls instead of flags."""

import html
import re
from pathlib import Path

import pytest

from ganger.api.pages.controls import CONTROLS
from ganger.api.pages.formatting import sentence_html
from ganger.api.tenants.texts import ErrorTextRedactor
from ganger.interpreting.describing.hints import FLAGS, Hint
from support.objects.build import group, node, pod
from support.pages.served_examples import (
    CLUSTERS,
    SAVED,
    kind_of_page,
    serve_incident,
    serve_saved,
    walk_pages,
)
from support.running.api_world import Api

FLAG_WITH_CONTROL = re.compile(r"(?<![\w-])--(?:all|at|by|deadline|level|since|until)(?![\w-])|ganger why -A")


def _assert_words_of_pages(api: Api, root: str) -> set[str]:
    """Return the kinds of page that were read."""
    faults, kinds = [], set()
    for link, page in walk_pages(api, root):
        kinds.add(kind_of_page(link).split()[0].removeprefix(root))
        # Manifests, events and commands are shown as they are. Tooltips count as text.
        text = html.unescape(re.sub(r"<pre.*?</pre>", "", page, flags=re.DOTALL))
        found = (*re.finditer("`", text), *FLAG_WITH_CONTROL.finditer(text))
        faults += [(link, text[max(each.start() - 80, 0) : each.end() + 40]) for each in found]
    assert faults == []
    return kinds


@pytest.mark.slow(one_in=15, ci_one_in=3)
@pytest.mark.parametrize("saved", SAVED)
def test_pages_of_a_saved_cluster(api: Api, saved: str) -> None:
    serve_saved(api, CLUSTERS / f"{saved}.json")
    assert _assert_words_of_pages(api, "/ui") >= {"", "/decisions", "/find", "/nodes", "/report"}


@pytest.mark.slow
@pytest.mark.parametrize("name", ["too-few-gpus", "ran-yesterday"])
def test_pages_of_an_incident(api: Api, name: str) -> None:
    kinds = _assert_words_of_pages(api, f"{serve_incident(api, name)}/ui")
    assert kinds >= {"/changes", "/changes/*", "/log", "/log/*", "/nodes/*", "/pods/*", "/podgroups/*"}


@pytest.mark.slow(one_in=4, ci_one_in=2)
@pytest.mark.parametrize("saved", ["pending", "no-pods", "preempted", "image-pull"])
def test_messages_of_other_programs(api: Api, tmp_path: Path, saved: str) -> None:
    """The API server and container runtimes also put names between backticks."""
    file = tmp_path / "cluster.json"
    text = (CLUSTERS / f"{saved}.json").read_text()
    text, count = re.subn(r'("message": ?"(?:[^"\\]|\\.)+)"', r'\1 `name`"', text)
    assert count
    file.write_text(text)
    serve_saved(api, file)
    _assert_words_of_pages(api, "/ui")


def test_command_in_a_remedy_is_shown_as_code(api: Api) -> None:
    api.served.requests.cluster.apply(
        [node("n"), group("g", min_count=1), pod("a", group="g", schedulerName="other")]
    )
    api.settle()
    assert "<code>ganger config set</code>" in api.client.get("/ui/namespaces/default/podgroups/g").text
    assert "/podgroups/*" in _assert_words_of_pages(api, "/ui")


@pytest.mark.parametrize("hint", Hint)
def test_each_hint_has_words_for_the_page(hint: Hint) -> None:
    assert FLAG_WITH_CONTROL.search(FLAGS[hint])
    assert not FLAG_WITH_CONTROL.search(CONTROLS[hint])
    assert ErrorTextRedactor(lambda _: False, ())(CONTROLS[hint]) == CONTROLS[hint]  # as a tenant gets them


@pytest.mark.parametrize(
    ("text", "shown"),
    [
        ("<i> `a<b>`", "&lt;i&gt; <code>a&lt;b&gt;</code>"),
        ("`logs --since-time=2026-03-02T10:40:00Z`", "<code>logs --since-time=2026-03-02T10:40:00Z</code>"),
        ("a ` alone", "a ` alone"),
        ("the lines with ```", "the lines with ```"),
    ],
)
def test_code_is_escaped_and_otherwise_unchanged(text: str, shown: str) -> None:
    assert sentence_html(text) == shown
