"""Clusters that ganger observes, made of recordings or of a few objects."""

import json
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path
from tempfile import mkdtemp
from typing import Any, NamedTuple

from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.sources.reading.files import open_file_source
from ganger.sources.reading.observation_source import ReadTally
from ganger.sources.reading.write_observations import write_sources_to_log
from ganger.store.files.compression import open_archive
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from support.paths import DATA
from support.stores.empty_store import open_new_store

RECORDINGS = DATA / "recordings"
NATIVE = sorted([*RECORDINGS.glob("*.jsonl"), *RECORDINGS.glob("generic-workload/*")])
FOREIGN = RECORDINGS / "clusters" / "foreign"

Change = dict[str, Any]


def recorded(name: str) -> list[Change]:
    """Return the recording of another system, such as `kai/gang-fits`."""
    return read_changes(next(FOREIGN.glob(f"{name}.jsonl*")))


def read_changes(path: Path) -> list[Change]:
    """The recording at `path`: changes with `type` and `object`."""
    with open_archive(path, "r") as file:
        return [json.loads(line) for line in file]


def added(*objects: dict[str, Any]) -> list[Change]:
    """Objects that come one after the other."""
    return [{"type": "ADDED", "object": each} for each in objects]


def refused(manifest: dict[str, Any], message: str) -> dict[str, Any]:
    """A Pod of which the scheduler says `message`."""
    condition = {
        "type": "PodScheduled",
        "status": "False",
        "reason": "Unschedulable",
        "message": message,
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    }
    return {**manifest, "status": {"phase": "Pending", "conditions": [condition]}}


def as_listed(changes: Iterable[Change]) -> dict[str, Any]:
    """Return the List that `kubectl get` would print after `changes`, by kind and name."""
    there: dict[tuple[str, ...], dict[str, Any]] = {}
    for change in changes:
        body = change["object"]
        metadata = body["metadata"]
        key = body["kind"], body["apiVersion"], metadata.get("namespace", ""), metadata["name"]
        there[key] = body
        if change["type"] == "DELETED":
            del there[key]
    return {"apiVersion": "v1", "kind": "List", "items": [there[key] for key in sorted(there)]}


@contextmanager
def observed(
    folder: Path, changes: Iterable[Change], *, listed: bool = False, declarations: Sequence[JobKind] = ()
) -> Iterator[Cluster]:
    """A cluster in which `changes` were watched, or of which there is a list after them."""
    changes = list(changes)
    folder = Path(mkdtemp(dir=folder))
    file = folder / "observed.json"
    file.write_text(json.dumps(as_listed(changes)) if listed else "\n".join(map(json.dumps, changes)))
    clock = VirtualClock(0)
    with closing(open_new_store(folder / "log.db")) as store:
        cluster = Cluster.open(store, "observed", clock=clock)
        with open_file_source(file, file.name, tally := ReadTally(declarations=declarations)) as source:
            assert write_sources_to_log(cluster, clock, [source], declarations=tally.declarations) == []
        yield cluster


class FirstRefusal(NamedTuple):
    """The first condition `PodScheduled=False` of a Pod, and how many changes were watched by then."""

    pod: str
    message: str
    changes: int


def first_refusals(changes: Sequence[Change]) -> list[FirstRefusal]:
    found: dict[str, FirstRefusal] = {}
    for number, change in enumerate(changes, 1):
        body = change["object"]
        for condition in body.get("status", {}).get("conditions") or () if body["kind"] == "Pod" else ():
            if (condition["type"], condition["status"]) == ("PodScheduled", "False"):
                key = f"{body['metadata']['namespace']}/{body['metadata']['name']}"
                found.setdefault(body["metadata"]["uid"], FirstRefusal(key, condition["message"], number))
    return list(found.values())
