"""Taints, tolerations, and what a taint says about its node or device."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final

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

_OF_CONDITIONS: Final = (
    *NOT_READY_TAINTS,
    "node.kubernetes.io/disk-pressure",
    "node.kubernetes.io/memory-pressure",
    "node.kubernetes.io/network-unavailable",
    "node.kubernetes.io/pid-pressure",
    "node.cloudprovider.kubernetes.io/shutdown",
    "node.cloudprovider.kubernetes.io/uninitialized",
)
_OF_LEAVING_NODES: Final = (
    "ToBeDeletedByClusterAutoscaler",
    "cloud.google.com/impending-node-termination",
    "karpenter.sh/disrupted",
)

# These patterns match lower-case words with spaces between them. They are compiled on first use.
_FAULT: Final = (
    r"\b(bad|broken|corrupt\w*|damaged|dead(lock)?|defect\w*|degraded|(?<!scale )down|ecc|err(ors?)?|fatal"
    r"|fail(ed|ing|ures?)?(?! domain)|fallen|fault[sy]?(?! toleran)|flaky|flap\w*|issues?|lost|maintenance"
    r"|malfunction\w*|out of (order|service)|overheat\w*|problems?|quarantined?|remediat\w+|repairs?|rma"
    r"|suspect|s?xid\d*|thermal|throttl\w+|uncorrectable|unhealthy|unstable)\b"
)
_HEALTH: Final = r"health(y|checks?)?\b"
_PURPOSE: Final = r"(dedicated|reserved|(node ?)?(pool|group)|team|tenant|project|workload|app)( \w+)?"
_DOMAIN_OF_CHECKER: Final = r"remediator\..+|(gpu|nvlink|nvswitch)\.health|.*node-problem-detector.*"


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


# What a taint says about its node or device: that it has a fault, that it goes away, or neither.
#
# No standard names the taints of bad hardware, and most health checkers let their users choose the key. So a
# fault is known by the words in a taint. The words cover the taints of NVSentinel, NVIDIA's DRA driver, AMD's
# GPU operator, SageMaker HyperPod, AKS, Google's cluster health scanner, IBM's Autopilot and medik8s.


def reports_fault(taint: Taint) -> bool:
    """Whether the node or device needs a repair before it should get Pods."""
    domain, _, name = taint.key.rpartition("/")
    if follows_condition(taint) or re.fullmatch(_DOMAIN_OF_CHECKER, domain):
        return True
    key, value = _words(name), _words(taint.value)
    if re.search(f"{_FAULT}|{_HEALTH}", key):
        return True
    # The name of a team can have any word in it, as in `dedicated=error-analysis`.
    match = re.fullmatch if re.fullmatch(_PURPOSE, key) else re.search
    return match(_FAULT, value) is not None


def _words(text: str) -> str:
    """`gpu-XIDError` as `gpu xid error`."""
    return re.sub(r"[-_.]+|(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", " ", text).lower()


def follows_condition(taint: Taint) -> bool:
    """Whether Kubernetes sets and removes `taint` by the condition of a node. Source: node controllers."""
    return taint.key in _OF_CONDITIONS


def may_be_tolerated(taint: Taint) -> bool:
    """Whether a toleration is sound advice: `taint` tells what nodes are for, not what state they are in."""
    return taint.key not in (CORDON_KEY, *_OF_LEAVING_NODES) and not reports_fault(taint)
