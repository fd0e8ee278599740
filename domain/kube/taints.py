"""Taints and tolerations."""

import re
from collections.abc import Iterable, Mapping
from typing import Any

import msgspec

NO_SCHEDULE = "NoSchedule"
NO_EXECUTE = "NoExecute"
PREFER_NO_SCHEDULE = "PreferNoSchedule"
CORDON_KEY = "node.kubernetes.io/unschedulable"
UNREACHABLE_KEY = "node.kubernetes.io/unreachable"
NOT_READY_TAINTS = ("node.kubernetes.io/not-ready", UNREACHABLE_KEY)
"""The keys of the taints of a node whose condition Ready is False or Unknown."""

COMPARISONS = ("Gt", "Lt")
"""The operators of tolerations that compare numbers. Source: Kubernetes 1.35, KEP-5471."""

_DECIMAL = re.compile(r"0|-?[1-9][0-9]{0,18}")


class Taint(msgspec.Struct, frozen=True, gc=False, array_like=True, order=True):
    """Keeps Pods off a node unless they tolerate it."""

    key: str
    value: str
    effect: str


class Toleration(msgspec.Struct, frozen=True, gc=False, array_like=True, order=True):
    """What a Pod tolerates. An empty `effect` means every effect, an empty `key` every key."""

    key: str
    operator: str
    value: str
    effect: str


def written(taint: Taint) -> str:
    """`taint` as kubectl writes it: `key=value:NoSchedule`."""
    return f"{taint.key}={taint.value}:{taint.effect}" if taint.value else f"{taint.key}:{taint.effect}"


def taint_of(manifest: Mapping[str, Any]) -> Taint:
    return Taint(manifest["key"], manifest.get("value") or "", manifest["effect"])


def toleration_of(manifest: Mapping[str, Any]) -> Toleration:
    return Toleration(
        key=manifest.get("key") or "",
        operator=manifest.get("operator") or "Equal",
        value=manifest.get("value") or "",
        effect=manifest.get("effect") or "",
    )


def tolerated(taint: Taint, tolerations: Iterable[Toleration]) -> bool:
    """Whether one of `tolerations` covers `taint`. Source: Kubernetes, Toleration.ToleratesTaint."""
    return any(_covers(toleration, taint) for toleration in tolerations)


def _covers(toleration: Toleration, taint: Taint) -> bool:
    if toleration.effect not in ("", taint.effect) or toleration.key not in ("", taint.key):
        return False
    if toleration.operator in COMPARISONS:
        limit, value = number_in(toleration.value), number_in(taint.value)
        if limit is None or value is None:
            return False
        return value > limit if toleration.operator == "Gt" else value < limit
    return toleration.operator == "Exists" or toleration.value == taint.value


def number_in(value: str) -> int | None:
    """`value` as a number of 64 bits without leading zeros; None if it is none."""
    return int(value) if _DECIMAL.fullmatch(value) and -(2**63) <= int(value) < 2**63 else None
