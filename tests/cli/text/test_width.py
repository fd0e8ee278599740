"""Every answer and table fits the screen. Only commands are longer, and nothing is lost unnoticed."""

import fcntl
import json
import os
import pty
import re
import struct
import termios
from collections import Counter
from itertools import dropwhile

import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.cells import cell_len

from ganger.cli.console import PIPE, Screen, StderrDisplay, current_screen
from ganger.cli.text.lines import TextLines, truncate_line, wrap_lines
from ganger.cli.text.tables import add_listing_table, add_table
from support.objects.saved import saved_cluster, saved_names
from support.paths import REPO

EXAMPLES = REPO / "examples"
LENT = f"-f {EXAMPLES}/clusters/kueue-lent.json"
INCIDENT = f"-f {EXAMPLES}/incidents/too-few-gpus.jsonl"


def too_long(text, width):
    lines = (each for each in text.splitlines() if not re.match(r"\s*(kubectl|ganger|vcctl) ", each))
    return [each for each in lines if cell_len(each) > width]


def letters(text):
    """Count the letters, since a word that is longer than a line is broken."""
    return Counter(re.sub(r"[\s`|;:.,]", "", text))


@pytest.fixture
def at_width(ganger, monkeypatch):
    def run(width, *words):
        monkeypatch.setenv("COLUMNS", str(width))
        result = ganger(*words)
        assert result.code in (0, 1), result.err
        assert too_long(result.out + result.err, width) == []
        return result.out

    return run


@pytest.mark.slow(one_in=260, ci_one_in=65)
@pytest.mark.parametrize("name", saved_names())
def test_why_output_for_saved_clusters_fits_the_screen(at_width, folder, name):
    objects = saved_cluster(name)
    (folder / "c.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
    listed = at_width(60, "why", "-A", "-f", "c.json")
    for each in json.loads(at_width(9999, "why", "-A", "-f", "c.json", "-o", "json"))["items"][:1]:
        kind, namespace, job = (each["job"][field] for field in ("kind", "namespace", "name"))
        assert f"{kind.lower()}/{namespace}/{job}" in listed
        why = ("why", f"{kind}/{job}", "-n", namespace, "-f", "c.json")
        at_width(60, *why, "--level", "0")
        assert len(at_width(100, *why).splitlines()) <= 18
        assert len(at_width(80, *why).splitlines()) <= 24
        whole = letters(at_width(9999, *why, "--level", "3"))
        for width in (60, 120):
            assert not whole - letters(at_width(width, *why, "--level", "3"))


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("width", [40, 80])
@pytest.mark.parametrize(
    "command",
    [
        f"queue {INCIDENT}",
        f"queue -o wide {INCIDENT}",
        f"quota {LENT}",
        f"report {LENT}",
        f"report --by job {LENT}",
        f"whatif --from {EXAMPLES}/clusters/native.json -f {EXAMPLES}/clusters/one-more-node.json",
        f"plan {EXAMPLES}/quotas --queues {EXAMPLES}/quotas/fixed.yaml --policy gpu --workers 1",
    ],
    ids=lambda command: command.partition("/")[0],
)
def test_queue_quota_report_whatif_and_plan_fit_narrow_screens(at_width, command, width):
    assert at_width(width, *command.split())


@pytest.mark.slow(one_in=3)
@pytest.mark.usefixtures("memory_cluster")
@pytest.mark.parametrize("width", [40, 60, 80])
def test_output_of_store_commands_fits_narrow_screens(at_width, width):
    for command in (
        "get pods -A",
        "get nodes -o wide",
        "describe pg big",
        "history pg big",
        "history pg big -o wide",
        "timeline pg big",
        "diff --since 1",
        "why pg trainer",
        "why pg big --level 3",
        "db size",
        "replay",
    ):
        assert at_width(width, *command.split())


@pytest.mark.parametrize("command", [f"queue {INCIDENT}", f"report {LENT}"], ids=["queue", "report"])
def test_narrow_table_names_its_omitted_columns_and_a_pipe_gets_all(ganger, at_width, command):
    def headers(text):
        first, second, *_ = dropwhile(lambda line: not re.match(r"[A-Z]{2}", line), text.splitlines())
        has_header_below = re.fullmatch(r"    [A-Z ]+", second)
        return re.split(r"  +", first + second if has_header_below else first)

    every = headers(ganger(*command.split()).out)
    narrow = at_width(80, *command.split())
    lacking, needed = re.search(r"Not shown: (.*) \(needs COLUMNS=(\d+)\)", " ".join(narrow.split())).groups()
    assert sorted([*headers(narrow), *lacking.split(", ")]) == sorted(every)
    assert headers(at_width(int(needed), *command.split())) == every


def test_piped_output_wraps_at_100_columns_except_quoted_messages(ganger):
    out = ganger("why", "llm", "-f", f"{EXAMPLES}/clusters/native.json").out
    (quote,) = too_long(out, 100)
    assert quote.strip().startswith("pod group is unschedulable")
    assert quote.endswith("2 scheduled, 0 remaining")


@pytest.mark.parametrize(
    ("columns", "terminal", "expected"),
    [
        ("", 72, Screen(72)),
        ("90", 72, Screen(90)),
        ("90", None, Screen(90)),
        ("5", None, Screen(40)),
        ("wide", 72, Screen(72)),
        ("", 0, PIPE),
        *((each, None, PIPE) for each in ("", "0", "-3", "wide", "²", "9" * 5000)),
    ],
    ids=lambda value: str(value)[:8],
)
def test_width_comes_from_the_columns_variable_else_from_the_terminal(
    monkeypatch, columns, terminal, expected
):
    monkeypatch.setenv("COLUMNS", columns)
    other_end, own_end = os.pipe() if terminal is None else pty.openpty()
    with os.fdopen(other_end), os.fdopen(own_end, "w") as stream:
        if terminal is not None:
            fcntl.ioctl(stream, termios.TIOCSWINSZ, struct.pack("4H", 24, terminal, 0, 0))
        assert current_screen(stream) == expected


def test_wrapping_never_splits_a_backticked_command():
    sentence = "save them with `kubectl get limitranges -A -o yaml`, and give that file"
    assert wrap_lines(sentence, 40) == [
        "save them with",
        "`kubectl get limitranges -A -o yaml`,",
        "and give that file",
    ]
    assert wrap_lines(sentence, 25) == [
        "save them with",
        "kubectl get limitranges -A -o yaml",
        "and give that file",
    ]
    assert truncate_line(sentence, 40) == "save them with …"


def test_wrapping_never_splits_the_not_tested_marker():
    assert wrap_lines("add a node (not tested)", 16) == ["add a node", "(not tested)"]


def test_wrapped_continuation_lines_of_a_note_all_get_the_bar_prefix(capsys, monkeypatch):
    monkeypatch.setenv("COLUMNS", "40")
    StderrDisplay().show_note("a\n" + "error: b " * 9)
    _, *further = capsys.readouterr().err.splitlines()
    assert len(further) > 1
    assert all(each.startswith("  | ") for each in further)


CELLS = st.lists(
    st.sampled_from(["a", "node-1", "x" * 25, "漢字" * 6, "y" * 90]), min_size=1, max_size=9
).map(" ".join)


@given(st.text("<>~", min_size=1, max_size=5), st.integers(40, 130), st.booleans(), st.data())
def test_any_table_fits_the_width_without_losing_text(align, width, is_listing, data):
    rows = data.draw(st.lists(st.tuples(*[CELLS] * len(align)), min_size=1, max_size=3))
    page, headers = TextLines(Screen(width)), [f"H{at}" for at in range(len(align))]
    (add_listing_table if is_listing else add_table)(page, headers, rows, align=align)
    assert too_long(page.text().plain, width) == []
    assert not letters("".join(cell for row in (headers, *rows) for cell in row)) - letters(page.text().plain)
