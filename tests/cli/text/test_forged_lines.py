"""A message of a cluster cannot pass for lines of ganger, control the terminal or turn the text around."""

import json
import re
import shlex
from pathlib import Path

import pytest
import yaml

from ganger.cli.console import StderrDisplay
from ganger.interpreting.admission.documents import read_documents
from ganger.tables.object_output import format_json_or_yaml
from support.objects.build import node, pod

UNSAFE = "\u202e\u2067\u200f\u2028\x9b\x85\x7f\x1b\r"
MESSAGE = f"no room\n\nforged line {UNSAFE}"


@pytest.fixture
def saved(tmp_path):
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": MESSAGE}
    items = [node("n1", cpu="1"), pod("p", cpu="2") | {"status": {"conditions": [condition]}}]
    path = tmp_path / "cluster.json"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    return str(path)


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(
    "command",
    [
        "why pod/p",
        "why pod/p -o json",
        "describe pod p",
        "get pod p -o json",
        "get pod p -o yaml",
        "history pod/p",
        "history pod/p -o json",
    ],
)
def test_cluster_message_cannot_inject_lines_or_control_characters(ganger, saved, command):
    ganger("log", "import", saved)
    out = ganger(*command.split()).out
    assert "no room" in out
    assert not set(UNSAFE) & set(out)
    assert not any(line.lstrip().startswith("forged") for line in out.splitlines())


def _image_pull(tmp_path, *, job="train", image="trainer:v9"):
    """Save the example of a Job whose image cannot be pulled, with other names."""
    text = (Path(__file__).parents[3] / "examples/clusters/image-pull.json").read_text()
    text = re.sub(r"\btrain\b", lambda _: json.dumps(job)[1:-1], text)
    path = tmp_path / "cluster.json"
    path.write_text(text.replace("127.0.0.1:5000/trainer:v9", json.dumps(image)[1:-1]))
    return str(path)


def test_a_line_break_in_a_name_does_not_begin_a_line_of_a_story(ganger, tmp_path):
    saved = _image_pull(tmp_path, image="v9\nforged")
    out = ganger("history", "job/train", "-n", "research", "--story", "-f", saved).out
    assert "forged" in out
    assert not any(line.startswith("forged") for line in out.splitlines())


def test_a_shell_reads_the_name_in_a_printed_command_as_one_word(ganger, tmp_path):
    name = "it's;$(id)"
    err = ganger("reproduce", f"job/{name}", "-n", "research", "-f", _image_pull(tmp_path, job=name)).err
    (command,) = re.findall("`(ganger why [^`]*)`", err)
    assert shlex.split(command) == ["ganger", "why", f"job/{name}", "-n", "research", "-f", "FILE"]


def test_continuation_lines_of_a_note_get_a_bar_prefix(capsys):
    StderrDisplay().show_note("a\nerror: b\u202e")
    assert capsys.readouterr().err == "a\n  | error: b\ufffd\n"


@pytest.mark.parametrize("output", ["json", "yaml"])
@pytest.mark.parametrize("text", [MESSAGE, "\\\u202e", "a\u2028b", "y", "N", "1e3", "0o17", "12e4567"])
def test_json_and_yaml_output_escapes_unsafe_text_and_round_trips(output, text):
    printed = format_json_or_yaml({text: text}, output)
    assert not set(UNSAFE) & set(printed)
    assert read_documents(printed, "f")[0].value == yaml.safe_load(printed) == {text: text}
