"""`simulate` takes each trace that `plan` takes."""

import json
from pathlib import Path

import pytest

from support.commands.cli_world import Ganger

JOBS = "job,submit_s,duration_s,gpu,pods\n"


def listed(ganger: Ganger, kind: str) -> dict[str, dict]:
    items = json.loads(ganger("get", kind, "-o", "json").out)["items"]
    return {each["metadata"]["name"]: each for each in items}


def test_each_job_runs_whatever_its_name(folder: Path, ganger: Ganger) -> None:
    names = [
        "My Job_1",
        "my-job-1",
        "训练",
        "???",
        "x" * 300,
        "a/b",
        "twice",
        "twice",
        "twice-0",
        "twice.2-1",
    ]
    rows = [f"{name},{number},60,1,{pods}\n" for pods in (1, 2) for number, name in enumerate(names)]
    (folder / "nodes.csv").write_text("name,gpu\nn1,8\n")
    (folder / "jobs.csv").write_text(JOBS + "".join(rows))

    result = ganger("simulate", ".")

    assert result.code == 0, result.err
    assert "'My Job_1' becomes my-job-1.3" in result.err
    assert [each["status"]["phase"] for each in listed(ganger, "pods").values()] == ["Succeeded"] * 30
    assert len(listed(ganger, "podgroups")) == 10


def test_jobs_keep_to_their_queues_and_models_in_free_text(folder: Path, ganger: Ganger) -> None:
    (folder / "nodes.csv").write_text(
        "name,gpu,gpu_model,queue,Rack (row/no.)\n"
        "GPU_01,8,Tesla V100,Team A,Room 4\ngpu-01,8,tesla-v100,Team A,\nGPU 01,8,Tesla V100,Team  A,\n"
    )
    (folder / "jobs.csv").write_text(
        "job,submit_s,duration_s,gpu,gpu_model,queue\n"
        "a,0,60,1,Tesla V100,Team A\nb,0,60,1,tesla-v100,Team A\nc,0,60,1,Tesla V100|A 1,Team  A\n"
    )

    assert ganger("simulate", ".").code == 0

    nodes = {name: each["spec"]["nodeName"] for name, each in listed(ganger, "pods").items()}
    assert nodes == {"a": "gpu-01.2", "b": "gpu-01", "c": "gpu-01.3"}
    assert listed(ganger, "nodes")["gpu-01.2"]["metadata"]["labels"]["ganger.dev/rack-row-no"] == "room-4"


@pytest.mark.parametrize(("words", "count"), [([], 2), (["--nodes", "1"], 1), (["--nodes", "5"], 5)])
def test_a_log_of_sacct_runs_on_described_nodes(
    folder: Path, ganger: Ganger, words: list, count: int
) -> None:
    rest = "ML|2026-03-01T08:00:00|2026-03-01T08:00:00|01:00:00|cpu=4,gres/gpu=8,mem=8G,node=1\n"
    (folder / "sacct.txt").write_text(f"JobID|Account|Submit|Start|Elapsed|AllocTRES\n7_1|{rest}7_2|{rest}")
    assert "--node gpu=8" in ganger.error("simulate", "sacct.txt")

    assert ganger("simulate", "sacct.txt", "--node", "gpu=8", *words).code == 0

    assert len(listed(ganger, "nodes")) == count
    assert ganger("get", "pods", "-A").out.count("Succeeded") == 2
