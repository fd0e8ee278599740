"""The tables of docs/reference/kinds.md come from the declarations of the kinds of job."""

from ganger.interpreting.workloads.jobs.registry import READERS
from support.manual.markdown import REFERENCE, table, with_generated

PAGE = REFERENCE / "kinds.md"


def as_code(words):
    return ", ".join(f"`{word}`" for word in words)


def kind_row(reader):
    kind = reader.declared.kind
    return [kind.name, f"`{kind.group}`", as_code(kind.versions), as_code(kind.short), reader.controller]


def test_the_page_of_kinds_is_current(golden_page):
    parts = {
        "kinds": table(
            ["kind", "API group", "versions", "short names", "controller"], map(kind_row, READERS)
        ),
    }
    golden_page(PAGE, with_generated(PAGE, parts))


def test_the_page_says_which_pods_each_kind_wants():
    section = PAGE.read_text().partition("## The Pods that a job wants")[2].partition("\n## ")[0]
    assert [each.declared.name for each in READERS if each.declared.kind.name not in section] == []
