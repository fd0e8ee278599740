"""The objects of claim_kinds.yaml."""

from collections.abc import Mapping
from copy import deepcopy
from typing import Any

import yaml

from support.paths import DATA

FILE = DATA / "admission" / "claim_kinds.yaml"
_BY_KIND: dict[str, dict[str, Any]] = {each["kind"]: each for each in yaml.safe_load_all(FILE.read_text())}


def examples() -> list[dict[str, Any]]:
    return list(map(example, _BY_KIND))


def example(kind: str, changes: Mapping[str, Any] | None = None) -> dict[str, Any]:
    """The object of `kind` with other values at paths such as `spec.devices.0.name`. None removes a field."""
    manifest = deepcopy(_BY_KIND[kind])
    for path, value in (changes or {}).items():
        *steps, last = (int(step) if step.isdecimal() else step for step in path.split("."))
        holder: Any = manifest
        for step in steps:
            holder = holder[step]
        if value is None:
            del holder[last]
        else:
            holder[last] = value
    return manifest
