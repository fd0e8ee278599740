"""Finds unfilled placeholders of envsubst, Helm or a person, in fields where they are invalid."""

import re
from collections.abc import Container, Iterator, Mapping
from typing import Any, Final

from ganger.interpreting.admission import faults
from ganger.interpreting.admission.claims.checks import Faults

POD_COUNT_FIELDS: Final = frozenset(
    {"completions", "instances", "minReplicas", "numNodes", "numOfHosts", "parallelism", "replicas", "size"}
)

_PLACEHOLDER: Final = re.compile(r"\$[{(A-Za-z_]|\{\{|<[^<>]+>")
_STRICT_FIELDS: Final = POD_COUNT_FIELDS | {
    "claimName",
    "generateName",
    "image",
    "minCount",
    "minMember",
    "namespace",
    "nodeName",
    "priorityClassName",
    "queue",
    "runtimeClassName",
    "schedulerName",
    "serviceAccountName",
}
_STRICT_MAPS: Final = frozenset({"labels", "limits", "matchLabels", "nodeSelector", "requests"})
_FREE_TEXT_FIELDS: Final = frozenset(
    {"annotations", "env", "managedFields", "status", "volumeAttributes", "options"}
)
_ARGO_GROUP: Final = "argoproj.io/"
"""Argo fills in `{{inputs.parameters.image}}` when it makes a Pod."""


def placeholder_faults(manifest: Mapping[str, Any]) -> Faults:
    if str(manifest.get("apiVersion")).startswith(_ARGO_GROUP):
        manifest = {"metadata": manifest.get("metadata")}
    for path, parent, field, value in walk_leaf_values(manifest):
        is_strict = (
            field in _STRICT_FIELDS or parent in _STRICT_MAPS or (parent, field) == ("metadata", "name")
        )
        if is_strict and isinstance(value, str) and _PLACEHOLDER.search(value):
            yield faults.invalid(path, value, "must not be a placeholder: fill it in first")


def walk_leaf_values(
    manifest: Mapping[str, Any], free: Container[str] = _FREE_TEXT_FIELDS
) -> Iterator[tuple[str, str, str, object]]:
    """Yield (path, parent name, field name, value) for each scalar, skipping free-text fields."""
    waiting: list[tuple[str, str, str, object]] = [("", "", "", manifest)]
    while waiting:
        path, parent, field, value = waiting.pop()
        if isinstance(value, Mapping):
            inner = [(f"{path}.{key}", field, key, each) for key, each in value.items() if key not in free]
            waiting += reversed(inner)
        elif isinstance(value, list):
            waiting += reversed([(f"{path}[{at}]", parent, field, each) for at, each in enumerate(value)])
        else:
            yield path.removeprefix("."), parent, field, value
