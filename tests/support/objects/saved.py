"""All saved clusters of the tests, as lists of objects."""

import gzip
import json
from collections.abc import Iterator

from support.objects.build import Manifest
from support.paths import DATA

SAVED = DATA / "saved_clusters"


def saved_clusters() -> Iterator[tuple[str, list[Manifest]]]:
    """Each with a name. A file has one list, or several cases by their names."""
    for path in sorted(SAVED.rglob("*.json*")):
        if path.name in ("case.json", "truth.json") or ".jsonl" in path.name:
            continue
        found = json.loads(gzip.decompress(path.read_bytes()) if path.suffix == ".gz" else path.read_bytes())
        cases = found if path.name == "cases.json.gz" else {"": found}
        for name, case in cases.items():
            objects = case if isinstance(case, list) else case.get("dump", case)["items"]
            yield f"{path.relative_to(SAVED)}:{name}".removesuffix(":"), objects
