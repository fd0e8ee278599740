"""All saved clusters of the tests, as lists of objects."""

import gzip
import json
from functools import cache
from pathlib import Path

import msgspec

from support.objects.build import Manifest
from support.paths import DATA

SAVED = DATA / "saved_clusters"


@cache
def saved_names() -> tuple[str, ...]:
    """A file has one list, or several cases. The name of a case is that of its file, a colon, and its own."""
    names: list[str] = []
    for path in sorted(SAVED.rglob("*.json*")):
        file = str(path.relative_to(SAVED))
        if path.name == "cases.json.gz":
            names += (f"{file}:{case}" for case in _unparsed_cases(path))
        elif path.name not in ("case.json", "truth.json") and ".jsonl" not in path.name:
            names.append(file)
    return tuple(names)


def saved_cluster(name: str) -> list[Manifest]:
    """Return new objects, which a test may change."""
    file, _, case = name.partition(":")
    found = json.loads(bytes(_unparsed_cases(SAVED / file)[case]) if case else _read(SAVED / file))
    return found if isinstance(found, list) else found.get("dump", found)["items"]


def _unparsed_cases(path: Path) -> dict[str, msgspec.Raw]:
    return msgspec.json.decode(_read(path), type=dict[str, msgspec.Raw])


def _read(path: Path) -> bytes:
    return gzip.decompress(path.read_bytes()) if path.suffix == ".gz" else path.read_bytes()
