"""`make.py CHECKOUT NAME`: let the release in CHECKOUT write the folder `tests/data/releases/NAME`.

Run it once for each release, and commit the folder. The README beside it says what is in it.
"""

import gzip
import io
import json
import os
import shutil
import sqlite3
import sys
import tempfile
from contextlib import closing, redirect_stdout
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name

import surface
from fastapi.testclient import TestClient

RELEASES = Path(__file__).resolve().parents[2] / "data" / "releases"
CHECKOUT, OUT = Path(sys.argv[1]).resolve(), RELEASES / sys.argv[2]
sys.path.insert(0, str(CHECKOUT))
EXAMPLES = CHECKOUT / "examples"
INPUTS = RELEASES / "inputs"
SURFACE_FILES = ("surface.txt", "mcp.txt", "remedies.txt", "python.json")
"""Only the last release has these."""


def own(name: str):
    """An object of the release, by its name below `ganger`."""
    return resolve_name(f"ganger.{name}")


def ganger(line: str, *files: Path) -> tuple[int, str]:
    """Exit code and output of a command line."""
    with redirect_stdout(io.TextIOWrapper(io.BytesIO(), write_through=True)) as out:
        code = own("cli.main:run")([*line.split(), *map(str, files)])
    assert code in (0, 1), line
    return code, out.buffer.getvalue().decode()


def schedule(cluster: str, *files: Path) -> None:
    for file in files:
        ganger(f"--cluster {cluster} apply -f", file)
        ganger(f"--cluster {cluster} run --until-settled --virtual-time")


def record(store) -> None:
    """Record the cluster `observed`, with gangs of Kueue and Volcano, and give advice."""
    cluster = own("worker.cluster:Cluster").open(store, "observed", clock=own("worker.clocks:SystemClock")())
    writer = own("record.writer:RecordWriter")(cluster, "uid-of-kube-system")
    adviser = own("advising.adviser:Adviser")(cluster)
    for name in ("kueue", "volcano", "native"):
        seen = [
            own("interpreting.observing.observer:Observation")(
                "ADDED", each["apiVersion"].rpartition("/")[0], each["kind"], each
            )
            for each in json.loads((EXAMPLES / "clusters" / f"{name}.json").read_text())["items"]
        ]
        writer.write(
            [
                each
                for each in seen
                if own("interpreting.workloads.needed_kinds:is_needed_kind")(each.api_group, each.kind)
            ],
            {},
        )
        writer.write((), {}, adviser.compute_new_advice())


def take_snapshot(store, name: str) -> int:
    """Save a snapshot of the newest State of a cluster; its position."""
    cluster = own("worker.cluster:Cluster").open(store, name, clock=own("worker.clocks:SystemClock")())
    head = cluster.log.head()
    codec = own("domain.state.snapshots.codec:")
    own("store.snapshots:Snapshots")(store, name, format=codec.SNAPSHOT_FORMAT).save(
        head.position, head.hash, codec.encode_state(cluster.state)
    )
    return head.position


def questions(cluster: str, head: int) -> list[str]:
    """Command lines with answers that do not depend on the time at which they are asked."""
    at = f"--at {head} -o json"
    queue = json.loads(ganger(f"--cluster {cluster} get podgroups -A {at}")[1])["items"]
    groups = [f"podgroup {each['metadata']['name']} -n {each['metadata']['namespace']}" for each in queue]
    lines = ["replay -o json", f"queue {at}", f"get podgroups -A {at}", f"diff --from 1 --to {head} -o json"]
    lines += [f"why {group} --deadline 0 {at}" for group in groups]
    lines += [f"history {group} {at}" for group in groups[:1]]
    if cluster == "default":
        lines += [f"get {kind} {at}" for kind in ("nodes", "pods")]
        lines += [f"why podgroup train --level {level} --deadline 0 --at 15 -o json" for level in (0, 1, 3)]
        lines += [f"why pod train-0 --level 2 --deadline 0 {at}", f"config show {at}"]
    return [f"--cluster {cluster} {line}" for line in lines]


def offered(store) -> set[str]:
    clock = own("worker.clocks:SystemClock")
    clusters = own("api.clusters:Clusters")(store, "default", clock=clock, work=False)
    clusters.metrics.patience_s = 60
    app = own("api.app:create_app")(clusters)
    lines = {*surface.commands(own("cli.main:ganger")), *surface.routes(app.openapi())}
    lines |= set(surface.metrics(TestClient(app, base_url="http://localhost").get("/metrics").text))
    clusters.close()
    return lines | set(surface.recorder_metrics())


def keep(name: str, data: bytes) -> None:
    (OUT / f"{name}.gz").write_bytes(gzip.compress(data, mtime=0))


def main() -> None:
    assert Path(import_module(own("cli.main:run").__module__).__file__).is_relative_to(CHECKOUT)
    OUT.mkdir()
    for file in [file for name in SURFACE_FILES for file in RELEASES.glob(f"*/{name}")]:
        file.unlink()
    schedule(
        "default",
        *(EXAMPLES / "quickstart" / f"{name}.yaml" for name in ("nodes", "tune", "train", "one-more-node")),
    )
    schedule("racks", INPUTS / "racks.yaml")
    claims = [EXAMPLES / "claims" / f"{name}.yaml" for name in ("cluster", "train")]
    schedule("claims", *claims)
    with closing(own("store.engine:open_store")("ganger.db", create=False)) as store:
        record(store)
        names = ("default", "racks", "claims", "observed")
        heads = {name: take_snapshot(store, name) for name in names}
        (OUT / "surface.txt").write_text("".join(f"{line}\n" for line in sorted(offered(store))))
    files = {"export": "", "window": "--since 15", "redacted": "--redact"}
    for name, flags in files.items():
        ganger(f"log export {name}.jsonl.zst {flags}")
    ganger("db backup backup.zst")
    for file in Path().glob("*.zst"):
        shutil.copy(file, OUT)
    lines = [line for name, head in heads.items() for line in questions(name, head)]
    lines += [f"replay {name}.jsonl.zst -o json" for name in files]
    answers = {line: ganger(line) for line in lines}
    for name in names:
        _, replayed = answers[f"--cluster {name} replay -o json"]
        assert json.loads(replayed)["snapshots"], f"the release does not use the snapshot of {name}"
    rows = (
        json.dumps({"ask": line, "code": code, "json": json.loads(out)})
        for line, (code, out) in answers.items()
    )
    keep("answers.jsonl", "".join(f"{row}\n" for row in rows).encode())
    with closing(sqlite3.connect("ganger.db")) as database:
        database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    keep("ganger.db", Path("ganger.db").read_bytes())
    (OUT / "remedies.txt").write_text("".join(f"{kind}\n" for kind in sorted(surface.remedy_kinds(CHECKOUT))))
    (OUT / "python.json").write_text(json.dumps(surface.python_names(CHECKOUT / "docs"), indent=1) + "\n")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        main()
