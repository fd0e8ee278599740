"""Finds each saved cluster and log among the test data and the examples, by the content of its file."""

import gzip
import json
import lzma
import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from ganger.store.files.compression import open_archive
from support.objects.build import Manifest
from support.paths import DATA, REPO

_OTHER_DATA = ("admission", "cel", "golden_text", "http", "scenarios", "recordings/random")
"""These folders have requests, expected texts and scenarios."""
_PACKED = (
    "by-kind",
    "cluster-info-dump",
    "cluster-info-dump.txt",
    "must-gather.zip",
    "support-bundle.tar.gz",
)
_COLLECTIONS = ("cases.json.gz", "kueue_decisions.json.gz")
_LOG_OR_WATCH = re.compile(rb'"format": ?"ganger-log"|"type": ?"ADDED"|auditID|protoPayload')
_OBJECT_OF_CLUSTER = re.compile(rb'^[ -]{0,2}kind: (Node|Pod)$|"kind": ?"(Node|Pod|Workload)"', re.MULTILINE)


class SavedInput(NamedTuple):
    """A file or folder that `-f` reads, or the cluster `case` in a file of several clusters."""

    path: Path
    case: str = ""

    @property
    def name(self) -> str:
        return f"{self.path.relative_to(REPO)}:{self.case}".removeprefix("tests/data/").removesuffix(":")

    @property
    def is_store(self) -> bool:
        return ".db" in self.path.suffixes

    def objects(self) -> list[Manifest]:
        """Return the whole manifests, of which a log has only some fields. Empty unless the file is JSON."""
        return self._as_list().get("items", []) if ".json" in self.path.suffixes else []

    def unpack(self, folder: Path) -> Path:
        """Return the path for the command line. It is in `folder` if ganger cannot read the file as it is."""
        if self.is_store:
            module = gzip if self.path.suffix == ".gz" else lzma
            (folder / "saved.db").write_bytes(module.decompress(self.path.read_bytes()))
            return folder / "saved.db"
        if ".json" in self.path.suffixes:
            (folder / "saved.json").write_text(json.dumps(self._as_list()))
            return folder / "saved.json"
        return self.path

    def _as_list(self) -> Manifest:
        found = json.loads(_read(self.path))
        if self.case:
            found = found[self.case]
        if isinstance(found, dict) and "kind" not in found:
            found = found.get("dump") or found.get("items") or found["objects"]
        return {"apiVersion": "v1", "kind": "List", "items": found} if isinstance(found, list) else found


def saved_inputs() -> Iterator[SavedInput]:
    packed = [DATA / "saved_files" / name for name in _PACKED]
    yield from map(SavedInput, packed)
    skipped = {*packed, *(DATA / name for name in _OTHER_DATA)}
    for path in sorted([*DATA.rglob("*.*"), *(REPO / "examples").rglob("*.*")]):
        if not skipped.isdisjoint((path, *path.parents)):
            continue
        if path.name in _COLLECTIONS:
            yield from (SavedInput(path, case) for case in json.loads(_read(path)))
        elif _has_cluster(path):
            yield SavedInput(path)


def _has_cluster(path: Path) -> bool:
    suffixes = set(path.suffixes)
    if ".jsonl" in suffixes:
        return bool(_LOG_OR_WATCH.search(_read(path, 4096)))
    if suffixes & {".json", ".yaml"}:
        return bool(_OBJECT_OF_CLUSTER.search(_read(path)))
    return ".db" in suffixes


def _read(path: Path, size: int = -1) -> bytes:
    with gzip.open(path) if path.suffix == ".gz" else open_archive(path, "r") as file:
        return file.read(size)
