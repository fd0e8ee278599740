"""The cost of `ganger why` on the largest cluster that Kubernetes allows. It needs 3 GB of disk."""

from pathlib import Path
from tempfile import TemporaryDirectory

from benchmarks.busy_dump import write_dump
from benchmarks.harness import Row, sized
from benchmarks.startup import usage_of
from benchmarks.why import WHY


def measure() -> list[Row]:
    """One run."""
    with TemporaryDirectory() as folder:
        write_dump(Path(folder, "dump.json"), sized(5000, tiny=20), daemons=27, settings=120)
        used = usage_of((*WHY, "dump.json"), folder)
    what = "`why`, 5,000 nodes and 150,000 Pods of 8 kB"
    return [
        Row("P66", f"cpu of {what}", "", used.seconds, " s"),
        Row("P66", f"peak memory of {what}", "", used.mebibytes, " MiB"),
    ]
