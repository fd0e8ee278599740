"""What docs/incidents.md says beyond the outputs of its commands, which tests/manual compares."""

import json
import re
import shlex
import subprocess

import pytest

from ganger.testing import configuration, group, node, pod
from support.commands.forking import python, search_path
from support.commands.walkthrough import python_blocks
from support.paths import REPO

pytestmark = pytest.mark.slow

PAGE = REPO / "docs" / "incidents.md"
DAMAGED = "sed s/a100-2/a100-9/ examples/incidents/too-few-gpus.jsonl | ganger replay -"
PLUGIN = """
from ganger.domain.nodes.plugins.score_plugin import NodeScore

class SpotFirst(NodeScore):
    name = "SpotFirst"

    def rate(self, node, shape):
        return 100 if node.labels.get("pool") == "spot" else 0
"""


def run(script, folder):
    (folder / "examples").symlink_to(REPO / "examples")
    environment = {"HOME": str(folder), "PATH": search_path()}
    return subprocess.run(
        ["bash", "-ec", f"exec 2>&1\n{script}"],
        cwd=folder,
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )


def test_replay_of_damaged_log_names_the_corrupt_position(tmp_path):
    done = run(DAMAGED, tmp_path)
    assert done.returncode == 2
    assert "position 2" in done.stdout


def test_the_commands_succeed_and_the_regression_test_of_the_page_passes(tmp_path):
    (example,) = python_blocks(PAGE)
    (tmp_path / "test_incident.py").write_text(example)
    commands = re.findall(r"^    \$ (.*)", PAGE.read_text(), re.MULTILINE)
    commands = [
        f"{each} || test $? = 1" if re.match("ganger (why|whatif|diff|replay .* --config) ", each) else each
        for each in commands
        if each != DAMAGED
    ]
    done = run("\n".join([*commands, f"{shlex.join(python())} -m pytest -q test_incident.py"]), tmp_path)
    assert "2 passed" in done.stdout, done.stdout
    imported, exported, replayed, stepped = re.findall(r"\b[0-9a-f]{64}\b", done.stdout)
    assert imported != exported == replayed == stepped


def test_an_edited_plugin_gives_the_divergence_of_the_page(tmp_path):
    package = tmp_path / "spot-1.dist-info"
    package.mkdir()
    (package / "METADATA").write_text("Metadata-Version: 2.1\nName: spot\nVersion: 1\n")
    (package / "entry_points.txt").write_text("[ganger.plugins]\nSpotFirst = spot:SpotFirst\n")
    (tmp_path / "spot.py").write_text(PLUGIN)
    (tmp_path / "edited.py").write_text(PLUGIN.replace('"spot"', '"fixed"'))
    profile = {"plugins": {"score": {"enabled": [{"name": "SpotFirst"}]}}}
    (tmp_path / "config.json").write_text(json.dumps(configuration(profiles=[profile])))
    nodes = [node(f"{pool}-1", labels={"pool": pool}) for pool in ("spot", "fixed")]
    gang = [group("train", 2), pod("train-0", group="train"), pod("train-1", group="train")]
    (tmp_path / "all.json").write_text(
        json.dumps({"apiVersion": "v1", "kind": "List", "items": nodes + gang})
    )
    script = """
        export PYTHONPATH=$PWD
        ganger config set -f config.json
        ganger apply -f all.json
        ganger run --until-settled --virtual-time
        ganger log export spot.jsonl
        mv edited.py spot.py
        ganger replay spot.jsonl
    """
    done = run(script, tmp_path)
    (shown,) = re.findall(r"^```text\n(.*?)^```$", PAGE.read_text(), re.DOTALL | re.MULTILINE)
    assert done.returncode == 1
    assert done.stdout.endswith(shown), done.stdout
