"""Writes the generated parts of the reference."""

import re

from support.paths import REPO

REFERENCE = REPO / "docs" / "reference"


def table(head, rows):
    """Return a Markdown table. A cell may have line breaks and `|`."""
    lines = [head, ["---"] * len(head), *rows]
    cells = ([" ".join(cell.split()).replace("|", r"\|") for cell in line] for line in lines)
    return "".join(f"| {' | '.join(line)} |\n" for line in cells)


def with_generated(page, parts):
    """Return the text of `page`, with each text of `parts` between the two comments that have its name."""
    text = page.read_text(encoding="utf-8")
    marked = re.compile(r"(<!-- make docs: (.+?) -->\n).*?(<!-- end -->)", re.DOTALL)
    assert sorted(name for _, name, _ in marked.findall(text)) == sorted(parts)
    return marked.sub(lambda part: f"{part[1]}\n{parts[part[2]].strip()}\n\n{part[3]}", text)
