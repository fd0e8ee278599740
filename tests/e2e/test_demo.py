"""`make demo` prints a rejection, its history and a replay. The whole trace can be explained and reported."""

import os
import re
import subprocess
import sys
from collections.abc import Sequence
from contextlib import chdir
from pathlib import Path

import pytest

from examples.demo import simulate_trace
from support.commands.forking import python
from support.suite.rounds import SIZE

pytestmark = pytest.mark.slow

ROOT = Path(__file__).parents[2]


def run(folder: Path, command: Sequence[str], code: int = 0) -> subprocess.CompletedProcess[str]:
    """Run `command` in `folder`. It has to exit with `code`."""
    done = subprocess.run(
        command,
        cwd=folder,
        env={**os.environ, "PYTHONPATH": str(ROOT)},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == code, done.stdout + done.stderr
    return done


def ganger(folder: Path, store: str, *arguments: str, code: int = 0) -> str:
    """What `ganger` prints."""
    return run(folder, [*python(), "-m", "ganger", "--store", store, *arguments], code).stdout


def test_demo_prints_a_rejection_its_history_and_a_replay(tmp_path: Path) -> None:
    done = run(tmp_path, [sys.executable, "-m", "examples.demo"])

    start, why, history, replay = (" ".join(part.split()) for part in re.split(r"\n\d\. ", done.stdout))
    assert "20 jobs: 6 single Pods and 14 gangs. 14 of the gangs started." in start
    assert "kalos-187 is waiting behind 1 job: it needs 128 nodes" in why
    assert re.search(r"minCount \(128\) cannot be satisfied: \d+ scheduled, \d+ remaining", why)
    assert "add 32 nodes" in why
    assert re.search(r"GET http://127\.0\.0\.1:\d+/ganger/v1/\S+/kalos-187/history", history)
    assert "waited 1d6h. Cause at the time: it needs 128 nodes" in history
    assert "128 Pods were bound" in history
    assert "each came out the same as in the log" in replay
    assert 1 + len((done.stdout + done.stderr).splitlines()) <= 60  # make says first that it sets up .venv
    assert done.stdout.splitlines()[-3] == "All checks passed. Try next:"
    (opens_at,) = re.findall(r"open http://\S+/ui\?at=(\d+)", done.stdout)
    assert "kalos-187" in ganger(tmp_path, "demo.db", "queue", "--at", opens_at)
    (suggested,) = re.findall(r"bin/ganger --store (.* replay .*)  #", done.stdout)
    assert "attempt 1: Unschedulable" in ganger(tmp_path, *suggested.split())


def test_whole_trace_is_explained_and_reported_and_its_redacted_export_replays(tmp_path: Path) -> None:
    with chdir(tmp_path):
        summary = simulate_trace()

    assert (summary.jobs, summary.gangs, summary.gangs_started) == (319, 230, 230)
    assert summary.longest == "PodGroup/default/kalos-192"
    why = ganger(
        tmp_path, "demo.db", "why", "podgroup/kalos-192", "--at", str(summary.first_rejection), code=1
    )
    history = ganger(tmp_path, "demo.db", "history", "podgroup/kalos-192", "--story")
    report = ganger(tmp_path, "demo.db", "report", "--by", "size")
    words = " ".join(f"{why} {history} {report}".split())
    assert re.search(r"minCount \(\d+\) cannot be satisfied: \d+ scheduled, \d+ remaining", words)
    assert "is waiting behind 3 jobs" in words
    assert "wait for PodGroup kalos-187, PodGroup kalos-190, PodGroup kalos-191, which are ahead" in words
    assert "add 96 nodes" in words
    assert set(re.findall(r"\b9d\w*", words)) == {"9d19h"}
    assert re.search(r"0/160 nodes are available: .*160 Insufficient nvidia\.com/gpu", words)
    assert "GPU-hours (61%)" in words  # as the simulation counts it
    assert ["total", "319"] in [line.split()[:2] for line in report.splitlines()]
    assert "verified" in ganger(tmp_path, "demo.db", "log", "verify")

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
