"""The pages of the guide begin with examples, and the pages that the code names exist."""

import re

import pytest

from support.paths import REPO

GUIDE = sorted(REPO.glob("docs/*.md"))
SHIPPED_FOLDERS = ("api", "deploy", "domain", "examples", "ganger", "migrations", "store")


@pytest.mark.parametrize(
    "page",
    [each for each in GUIDE if each.name not in ("README.md", "architecture.md")],
    ids=lambda page: page.name,
)
def test_guide_page_shows_an_example_before_its_second_section(page):
    opening = "".join(re.split(r"^## ", page.read_text(encoding="utf-8"), flags=re.MULTILINE)[:2])
    assert re.search(r"^(?:    [$>] |```\w)", opening, flags=re.MULTILINE)


def test_the_architecture_opens_with_the_code_and_the_test_of_each_part():
    first_table = re.search(r"(?:^\|.*\n)+", (REPO / "docs/architecture.md").read_text(), re.MULTILINE)[0]
    rows = [line.strip("|").split(" | ") for line in first_table.splitlines()[2:]]

    assert ", ".join(part.strip() for part, *_ in rows) == (
        "event, store, reducer, queue, quorum, snapshot, cycle, atomic commit, history, replay, stateful test"
    )
    assert all(".py`" in code and "`tests/" in test for _, _, code, test in rows)


def test_pages_that_messages_and_comments_name_exist():
    files = (path for folder in SHIPPED_FOLDERS for path in (REPO / folder).rglob("*"))
    texts = (
        path.read_text(encoding="utf-8") for path in files if path.suffix in (".py", ".yaml", ".txt", ".html")
    )
    named = {page for text in texts for page in re.findall(r"\bdocs/[\w/-]+\.md", text)}
    assert named
    assert sorted(page for page in named if not (REPO / page).is_file()) == []


def test_each_decision_has_a_status_a_matching_file_name_and_one_row_in_the_index():
    folder, rows = REPO / "docs/decisions", []
    for page in sorted(set(folder.iterdir()) - {folder / "README.md"}):
        header = re.match(r"# (\d+)\. (.+)\n\nStatus: accepted\.\n", page.read_text(encoding="utf-8"))
        assert header, f"{page.name} does not begin with a title and a status"
        number, title = header.groups()
        words = re.findall(r"[a-z0-9]+", title.lower().replace("'", ""))
        assert page.name == f"{int(number):04}-{'-'.join(words)}.md"
        rows.append(f"| {number} | [{title}]({page.name}) |")
    index = (folder / "README.md").read_text(encoding="utf-8")
    assert rows
    assert sorted(re.findall(r"^\| \d.*", index, flags=re.MULTILINE)) == sorted(rows)
