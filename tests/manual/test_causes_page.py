"""docs/reference/causes.md has the docstrings of the checks, and sentences that `why` prints."""

import gzip
import inspect
import json
import re
from posixpath import relpath

import pytest

from ganger.interpreting.findings.finding import Stage
from ganger.why.checks.registry import checks_of
from support.commands.cli_world import Ganger
from support.manual.markdown import REFERENCE, with_generated
from support.objects.saved import SAVED
from support.questions.asking import NAMED, REPORTS, named_case, report

PAGE = REFERENCE / "causes.md"
ITEM = re.compile(r"^- `([\w.]+)`: (.*(?:\n  .*)*)", re.MULTILINE)
PATH_OF_PAGE = re.compile(r"docs/[\w/-]+\.md(?:#[\w-]+)?")
UNTYPICAL = ("n2 is not ready", "its other Pods are not created yet")
"""Parts of sentences that are true, but poor examples of their codes."""


def descriptions(stage):
    """Return the description of each code of `stage`. `Check.codes` says how a docstring gives them."""
    checks, found = checks_of(stage), []
    for each in dict.fromkeys(base for check in checks for base in type(check).__mro__):
        text, codes = inspect.cleandoc(each.__doc__ or ""), vars(each).get("codes", ())
        if text and len(codes) == 1:
            found.append((codes[0], text.partition("Source:")[0]))
        else:
            found += ITEM.findall(text)
    all_codes = sorted({code for check in checks for code in check.codes})
    assert sorted(code for code, _ in found) == all_codes, "describe each code once, in a check's docstring"
    return sorted(found)


def saved_questions():
    """Yield the arguments of `why` and the objects, for each saved cluster that names a job."""
    for path in REPORTS.glob("*/case.json"):
        yield json.loads(path.read_text())["ask"], report(path.parent.name)
    for path in NAMED.glob("*/truth.json"):
        truth = json.loads(path.read_text())
        yield [truth["probe"], "-n", truth["namespace"]], named_case(path.parent.name)
    for path in SAVED.glob("*/cases.json.gz"):
        for case in json.loads(gzip.decompress(path.read_bytes())).values():
            if "ask" in case:
                yield case["ask"], case.get("dump", case)["items"]


def example_sentences(ganger, file):
    """Return a sentence for each code that the saved clusters have: a main cause if possible, and short."""
    found = []
    for arguments, objects in saved_questions():
        file.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
        answer = json.loads(ganger("why", *arguments, "-f", str(file), "--level", "0", "-o", "json").out)
        for place, finding in enumerate(answer["findings"]):
            if not any(words in finding["text"] for words in UNTYPICAL):
                found.append((place > 0, len(finding["text"]), finding["code"], finding["text"]))
    return {code: text for _, _, code, text in sorted(found, reverse=True)}


def link(path):
    target = relpath(path[0], "docs/reference")
    return f"[{target.removeprefix('../')}]({target})"


def entry(code, description, example):
    text = PATH_OF_PAGE.sub(link, re.sub(r"\n\s*", "\n", description.strip()))
    return f"### `{code}`\n\n{text}\n\n" + (f"> {example}\n\n" if example else "")


@pytest.mark.slow
def test_the_page_of_causes_is_current(golden_page, tmp_path, capsys, monkeypatch):
    examples = example_sentences(Ganger(capsys, monkeypatch), tmp_path / "cluster.json")
    parts = {
        stage: "".join(entry(code, text, examples.get(code)) for code, text in descriptions(stage))
        for stage in Stage
    }
    golden_page(PAGE, with_generated(PAGE, parts))
