"""Finds what envsubst, Helm or a person was to fill in, in the fields that cannot hold such a text."""

import re
from collections.abc import Container, Iterator, Mapping
from typing import Any, Final

from ganger.domain.admission import faults
from ganger.domain.admission.claims.checks import Faults

COUNTS: Final = frozenset(
    {"completions", "instances", "minReplicas", "numNodes", "numOfHosts", "parallelism", "replicas", "size"}
)
"""The fields in which jobs say how many Pods they want."""

_PLACEHOLDER: Final = re.compile(r"\$[{(A-Za-z_]|\{\{|<[^<>]+>")
_STRICT: Final = COUNTS | {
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
_FREE: Final = frozenset({"annotations", "env", "managedFields", "status", "volumeAttributes", "options"})
_FILLS_ITS_OWN: Final = "argoproj.io/"
"""Argo fills in `{{inputs.parameters.image}}` when it makes a Pod."""


def placeholder_faults(manifest: Mapping[str, Any]) -> Faults:
    if str(manifest.get("apiVersion")).startswith(_FILLS_ITS_OWN):
        manifest = {"metadata": manifest.get("metadata")}
    for path, parent, field, value in values_in(manifest):
        is_strict = field in _STRICT or parent in _STRICT_MAPS or (parent, field) == ("metadata", "name")
        if is_strict and isinstance(value, str) and _PLACEHOLDER.search(value):
            yield faults.invalid(path, value, "must not be a placeholder: fill it in first")


def values_in(
    manifest: Mapping[str, Any], free: Container[str] = _FREE
) -> Iterator[tuple[str, str, str, object]]:
    """Each plain value outside the `free` fields, after its path and the names of its parent and field."""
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
