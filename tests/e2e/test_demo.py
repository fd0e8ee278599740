"""`make demo` prints its trace, explanations and report. Its log can be exported and replayed."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from support.suite.rounds import SIZE

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


def run(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Python with `arguments`, in `folder`, which has to succeed."""
    done = subprocess.run(
        [sys.executable, *arguments],
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done


def ganger(folder: Path, store: str, *arguments: str) -> str:
    """What `ganger` prints."""
    return run(folder, "-c", "from ganger.cli.main import main; main()", "--store", store, *arguments).stdout


def test_demo_prints_expected_output_and_its_redacted_export_replays(tmp_path: Path) -> None:
    done = run(tmp_path, "-m", "examples.demo")
    words = " ".join(done.stdout.split())
    assert "319 jobs: 89 single Pods and 230 gangs. 230 of the gangs started." in done.stdout
    assert re.search(r"minCount \(\d+\) cannot be satisfied: \d+ scheduled, \d+ remaining", words)
    assert "is waiting behind 3 jobs" in words
    assert "wait for PodGroup kalos-187, PodGroup kalos-190, PodGroup kalos-191, which are ahead" in words
    assert "add 96 nodes" in words
    assert "cannot start: CompositePodGroup wide-0 needs 9 nodes with 8 nvidia.com/gpu in one rack" in words
    assert "pretrain" not in words.partition("why compositepodgroup/wide")[2]
    assert set(re.findall(r"\b9d\w*", words)) == {"9d19h"}
    assert "Would help add a node to each of 2 racks" in words
    assert re.search(r"0/160 nodes are available: .*160 Insufficient nvidia\.com/gpu", words)
    assert "verified" in done.stdout
    second = done.stdout.partition("Second act")[2]
    trees = ganger(tmp_path, "demo.db", "--cluster", "racks", "get", "cpg")
    assert re.search(r"^pretrain +Gang +2 +3 +3 +3 ", trees, re.MULTILINE)
    assert "CompositePodGroup default/wide" in second
    assert "All checks passed" in done.stdout
    assert 1 + len((done.stdout + done.stderr).splitlines()) <= 80  # make says first that it sets up .venv
    assert done.stdout.splitlines()[-3].endswith("Try next:")
    report = done.stdout.partition("$ ganger --store demo.db report --by size")[2].splitlines()
    assert "GPU-hours (61%)" in words  # as the simulation counts it
    assert ["total", "319"] in [line.split()[:2] for line in report]
    (opens_at,) = re.findall(r"open http://\S+/ui\?at=(\d+)", done.stdout)
    assert "kalos-" in ganger(tmp_path, "demo.db", "queue", "--at", opens_at)

    if SIZE == "full":  # each replay takes as long as the simulation
        assert "each came out the same" in ganger(tmp_path, "demo.db", "replay")
        _check_redacted_export(tmp_path)


def _check_redacted_export(tmp_path: Path) -> None:
    head = ganger(tmp_path, "demo.db", "log", "head").split()[0]
    ganger(tmp_path, "demo.db", "log", "export", "incident.jsonl.zst", "--redact")
    ganger(tmp_path, "elsewhere.db", "log", "import", "incident.jsonl.zst")
    assert ganger(tmp_path, "elsewhere.db", "log", "head").split()[0] == head
    replayed = ganger(tmp_path, "elsewhere.db", "replay")
    assert re.match(r"ganger repeated [1-9][\d,]+ scheduling decisions, and each came out the same", replayed)
    assert "kalos" not in ganger(tmp_path, "elsewhere.db", "get", "podgroups,nodes", "-A")
