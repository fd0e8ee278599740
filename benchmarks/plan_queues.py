"""The error of `ganger plan --queues`: the record of one set of queues predicts the waits under the others.

`RECORDS` names a folder in which one load ran under several sets. For each it has NAME.yaml with the
ClusterQueues, and NAME.jsonl.zst, the exported record. The real waits are those of the records.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import geometric_mean
from typing import Any

from benchmarks.harness import Row
from benchmarks.processes import output_of
from support.commands.serving import GANGER

SLACK_S = 5
"""Added to each wait, so that waits near zero do not decide the ratio."""


def measure() -> list[Row]:
    records = sorted(Path(os.environ["RECORDS"]).glob("*.jsonl.zst")) if "RECORDS" in os.environ else []
    if len(records) < 2:
        print("RECORDS must name a folder with two or more records, and their queues", file=sys.stderr)
        return []
    files = {each: each.with_name(each.name.replace(".jsonl.zst", ".yaml")) for each in records}
    plans = {files[each].stem: _plan(each, [files[x] for x in records if x != each]) for each in records}
    real = {name: _means(plan["recorded"]) for name, plan in plans.items()}
    rows = []
    for name, plan in plans.items():
        ratios = [
            max(wait, was := real[other][queue]) / min(wait, was)
            for run in plan["runs"]
            if (other := Path(run["queues"]).stem) in real
            for queue, wait in _means(run).items()
        ]
        what = f"each queue's mean wait under the other sets, from `{name}`"
        rows.append(Row("P92", what, "the real waits", geometric_mean(ratios), "×"))
    return rows


def _plan(record: Path, queues: list[Path]) -> Any:
    with tempfile.TemporaryDirectory() as folder:
        ganger = [str(GANGER), "--store", f"{folder}/ganger.db"]
        output_of([*ganger, "log", "import", str(record)], stderr=subprocess.PIPE)
        options = ["--policy=kube-scheduler", "--by=queue", *(f"--queues={each}" for each in queues)]
        return json.loads(output_of([*ganger, "plan", *options, "-o", "json"], stderr=subprocess.PIPE))


def _means(run: Any) -> dict[str, float]:
    return {each["name"]: each["waitSeconds"]["mean"] + SLACK_S for each in run["groups"]}
