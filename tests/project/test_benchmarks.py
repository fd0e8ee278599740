"""The benchmarks: `make bench` runs them; tests run each at a tiny size, and check the table."""

import importlib
import json
import math
import os
import re
import shutil
import signal
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from benchmarks.__main__ import MODULES, main
from benchmarks.binding_watch import BindingWatch
from benchmarks.control_plane import LENT_PLANE
from benchmarks.harness import THE_COST, Row, sized
from ganger.testing.manifests import pod
from support.api_servers.real_api_server import Gates, needs_assets
from support.api_servers.shared_planes import shared_api_server
from support.commands import forking
from support.commands.serving import GANGER
from support.pages.browser import NAMES
from support.paths import DATA, REPO, TESTS
from support.real_cluster.cluster import shared_cluster
from support.suite.programs import NOT_INSTALLED, POSTGRESQL, find_postgres

needs_postgres = pytest.mark.skipif(find_postgres() is None, reason=NOT_INSTALLED + POSTGRESQL)
needs_browser = pytest.mark.skipif(not any(map(shutil.which, NAMES)), reason="no browser is installed")

NEEDS = {
    "backlog_scheduler": [needs_assets],
    "clusters": [needs_postgres],
    "mixed_load": [needs_postgres],
    "next_runs": [needs_assets],
    "old_log": [needs_assets, needs_postgres],
    "open_pages": [needs_browser],
    "plan_error": [needs_assets],
    "schedule": [needs_assets],
    "store": [needs_postgres],
}

# A benchmark reads its sizes when it is imported, and changes limits of its process. So each gets its own.
MEASURE = """
import importlib, json, pathlib, sys
repo, name, result = sys.argv[1:]
sys.path.insert(0, repo)
rows = importlib.import_module(f"benchmarks.{name}").measure()
pathlib.Path(result).write_text(json.dumps([(row.id, row.ratio) for row in rows]))
"""

OWN_SETTINGS = ("GANGER_", "BASELINE", "JOBS", "RECORDS", "TRACES")
"""The variables by which a shell could give a benchmark another store, program or load."""

QUEUES = """
apiVersion: kueue.x-k8s.io/v1beta2
kind: ClusterQueue
metadata: {name: research}
spec:
  namespaceSelector: {}
  resourceGroups:
  - coveredResources: [cpu, memory, nvidia.com/gpu]
    flavors:
    - name: h100
      resources:
      - {name: cpu, nominalQuota: 64}
      - {name: memory, nominalQuota: 512Gi}
      - {name: nvidia.com/gpu, nominalQuota: 8}
"""


def inputs_of(name: str, folder: Path) -> dict[str, str]:
    """Write what a benchmark needs from outside for all its rows, and return the variables that name it."""
    folder.mkdir()
    if name == "verified_fold":
        return {"BASELINE": str(GANGER)}
    if name == "plan":
        (folder / "nodes.csv").write_text("name,gpu,queue\nn0,8,vision\nn1,8,speech\n")
        (folder / "jobs.csv").write_text(
            "job,submit_s,duration_s,gpu,queue\na,0,60,8,vision\nb,1,60,8,vision\nc,2,60,8,speech\n"
        )
        return {"TRACES": str(folder)}
    if name == "plan_queues":
        record = DATA / "recordings" / "clusters" / "foreign" / "kueue" / "preempted.jsonl.zst"
        for queues in ("first", "second"):
            shutil.copy(record, folder / f"{queues}.jsonl.zst")
            (folder / f"{queues}.yaml").write_text(QUEUES)
        return {"RECORDS": str(folder)}
    return {}


@pytest.fixture
def lent(name: str, tmp_path: Path) -> Iterator[dict[str, str]]:
    """The variables that lend a benchmark our warm process, and a control plane if it needs one."""
    variables = forking.lend_warm_process()
    if needs_assets not in NEEDS.get(name, ()):
        yield variables
        return
    (folder := tmp_path / "plane").mkdir()
    with shared_api_server(folder, gates=Gates.ALPHA if name == "schedule" else Gates.BETA):
        yield variables | {LENT_PLANE: str(folder)}


@pytest.mark.parametrize("name", MODULES)
def test_a_benchmark_can_be_imported(name: str) -> None:
    assert callable(importlib.import_module(f"benchmarks.{name}").measure)


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="the benchmarks read the cost of processes from Linux")
@pytest.mark.parametrize("name", [pytest.param(name, marks=NEEDS.get(name, ())) for name in MODULES])
def test_a_benchmark_gives_its_rows_at_a_tiny_size(name: str, lent: dict[str, str], tmp_path: Path) -> None:
    variables = {key: value for key, value in os.environ.items() if not key.startswith(OWN_SETTINGS)}
    variables |= {"BENCH_SIZE": "tiny", "PYTHONPATH": str(TESTS), "XDG_CACHE_HOME": str(tmp_path / "cache")}
    variables |= lent | inputs_of(name, tmp_path / "inputs")
    result = tmp_path / "rows.json"

    with forking.Forked(["-c", MEASURE, REPO, name, result], cwd=tmp_path, env=variables) as benchmark:
        try:
            assert benchmark.wait() == 0
        finally:
            benchmark.send_signal(signal.SIGINT)  # after a timeout, it must still stop its servers
            try:
                benchmark.wait(60)
            finally:
                benchmark.kill()

    rows = json.loads(result.read_text())
    assert {row_id for row_id, _ in rows} == set(MODULES[name])
    assert all(math.isfinite(ratio) for _, ratio in rows), rows


@needs_assets
def test_a_watch_that_fell_behind_still_shows_every_binding(tmp_path: Path) -> None:
    names = [f"bound-{number}" for number in range(100)]
    filler = {"filler": "x" * 200_000}  # together more than the sockets and the server hold for a watch
    with shared_cluster(tmp_path) as cluster, closing(BindingWatch(cluster)) as watch:
        cluster.create(*(pod(name, node="n1", annotations=filler) for name in names))
        watch.bound_at(names)
        cluster.clear()  # the reset of a shared plane reads etcd in one reply, which cannot hold them
        assert watch.reopened > 0


@needs_assets
def test_a_binding_that_never_comes_is_an_error_with_the_state_of_the_pod(tmp_path: Path) -> None:
    with shared_cluster(tmp_path) as cluster, closing(BindingWatch(cluster)) as watch:
        cluster.create(pod("waits"))
        with pytest.raises(TimeoutError, match=r"for 1 of the Pods\. The server has: 1 × not bound"):
            watch.bound_at(["waits"], within_s=0.1)


def test_a_load_has_its_real_size_unless_a_tiny_one_is_asked_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("BENCH_SIZE", raising=False)
    assert sized(5_000, tiny=2) == 5_000
    monkeypatch.setenv("BENCH_SIZE", "tiny")
    assert sized(5_000, tiny=2) == 2


def test_no_two_benchmarks_have_the_same_row_id() -> None:
    uses = Counter(row_id for rows in MODULES.values() for row_id in rows)
    assert [row_id for row_id, count in uses.items() if count > 1] == []


@pytest.mark.parametrize(("only", "shown"), [("cycle", ["1.40", "1.20"]), ("P16", ["1.40"])])
def test_selected_benchmark_module_or_row_is_printed_without_row_ids(
    only: str, shown: list[str], monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    rows = [Row("P16", "a gang", "append", 1.4, THE_COST), Row("P19", "a queue", "none", 1.2, THE_COST)]
    monkeypatch.setattr("benchmarks.cycle.measure", lambda: rows)
    assert main([only]) == 0
    table = capsys.readouterr().out
    assert re.findall(r"([\d.]+)× the cost", table) == shown
    assert not re.search(r"P\d", table)


def test_selecting_a_benchmark_does_not_run_its_large_variant(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("benchmarks.why.measure", list)
    monkeypatch.setattr("benchmarks.why_large.measure", lambda: pytest.fail("it needs 3 GB of disk"))
    assert main(["why"]) == 0
