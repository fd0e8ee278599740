"""Taints and tolerations, and whether a taint reports a fault of its node or device."""

import re
from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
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

_CONDITION_TAINTS: Final = (
    *NOT_READY_TAINTS,
    "node.kubernetes.io/disk-pressure",
    "node.kubernetes.io/memory-pressure",
    "node.kubernetes.io/network-unavailable",
    "node.kubernetes.io/pid-pressure",
    "node.cloudprovider.kubernetes.io/shutdown",
    "node.cloudprovider.kubernetes.io/uninitialized",
)
_DOWN_NODE_TAINTS: Final = (*NOT_READY_TAINTS, "node.kubernetes.io/out-of-service")
AUTOSCALER_TAINTS: Final = ("ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted")
_LEAVING_NODE_TAINTS: Final = (*AUTOSCALER_TAINTS, "cloud.google.com/impending-node-termination")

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
    key: str
    value: str
    effect: str


class Toleration(msgspec.Struct, frozen=True, gc=False, array_like=True, order=True):
    """A Pod's toleration. An empty `effect` means every effect, an empty `key` every key."""

    key: str
    operator: str
    value: str
    effect: str


def format_taint(taint: Taint) -> str:
    """`taint` as kubectl writes it: `key=value:NoSchedule`."""
    return f"{taint.key}={taint.value}:{taint.effect}" if taint.value else f"{taint.key}:{taint.effect}"


def parse_taint(manifest: Mapping[str, Any]) -> Taint:
    return Taint(manifest["key"], manifest.get("value") or "", manifest["effect"])


def parse_toleration(manifest: Mapping[str, Any]) -> Toleration:
    return Toleration(
        key=manifest.get("key") or "",
        operator=manifest.get("operator") or "Equal",
        value=manifest.get("value") or "",
        effect=manifest.get("effect") or "",
    )


def is_taint_tolerated(taint: Taint, tolerations: Iterable[Toleration]) -> bool:
    """Whether one of `tolerations` covers `taint`. Source: Kubernetes, Toleration.ToleratesTaint."""
    return any(_tolerates(toleration, taint) for toleration in tolerations)


def untolerated_among(taints: Sequence[Taint], tolerations: Iterable[Toleration]) -> list[Taint]:
    """Return the `taints` that none of `tolerations` covers, in time that is linear in both."""
    if not taints:
        return []
    by_key: dict[str, list[Toleration]] = {}
    for toleration in tolerations:
        by_key.setdefault(toleration.key, []).append(toleration)
    for_any_key = by_key.get("", ())
    return [
        each for each in taints if not is_taint_tolerated(each, chain(for_any_key, by_key.get(each.key, ())))
    ]


def _tolerates(toleration: Toleration, taint: Taint) -> bool:
    if toleration.effect not in ("", taint.effect) or toleration.key not in ("", taint.key):
        return False
    if toleration.operator in COMPARISONS:
        limit, value = parse_int64(toleration.value), parse_int64(taint.value)
        if limit is None or value is None:
            return False
        return value > limit if toleration.operator == "Gt" else value < limit
    return toleration.operator == "Exists" or toleration.value == taint.value


def parse_int64(value: str) -> int | None:
    """Parse a 64-bit decimal integer without leading zeros; None if the text is not one."""
    return int(value) if _DECIMAL.fullmatch(value) and -(2**63) <= int(value) < 2**63 else None


# The meaning of a taint: its node or device has a fault, or goes away, or neither.
#
# No standard names the taints of bad hardware, and most health checkers let their users choose the key. So a
# fault is known by the words in a taint. The words cover the taints of NVSentinel, NVIDIA's DRA driver, AMD's
# GPU operator, SageMaker HyperPod, AKS, Google's cluster health scanner, IBM's Autopilot and medik8s.


def indicates_broken_node_or_device(taint: Taint) -> bool:
    """Whether a taint's key or value suggests that its node or device is faulty."""
    domain, _, name = taint.key.rpartition("/")
    if is_condition_taint(taint) or re.fullmatch(_DOMAIN_OF_CHECKER, domain):
        return True
    key, value = _split_into_words(name), _split_into_words(taint.value)
    if re.search(f"{_FAULT}|{_HEALTH}", key):
        return True
    # The name of a team can have any word in it, as in `dedicated=error-analysis`.
    match = re.fullmatch if re.fullmatch(_PURPOSE, key) else re.search
    return match(_FAULT, value) is not None


def _split_into_words(text: str) -> str:
    """Split a name into lower-case words: `gpu-XIDError` becomes `gpu xid error`."""
    return re.sub(r"[-_.]+|(?<=[a-z0-9])(?=[A-Z])|(?<=[A-Z])(?=[A-Z][a-z])", " ", text).lower()


def is_condition_taint(taint: Taint) -> bool:
    """Whether Kubernetes sets and removes `taint` by the condition of a node. Source: node controllers."""
    return taint.key in _CONDITION_TAINTS


def is_safe_to_tolerate(taint: Taint) -> bool:
    """Return True if a taint marks a node's purpose, rather than a fault, a cordon or a shutdown."""
    return taint.key not in (CORDON_KEY, *_LEAVING_NODE_TAINTS) and not indicates_broken_node_or_device(taint)


def deliberate_eviction_keys(taints: Iterable[Taint]) -> tuple[str, ...]:
    """Return the keys of a node's NoExecute taints; none if one of them says that the node is down."""
    keys = tuple(taint.key for taint in taints if taint.effect == NO_EXECUTE)
    return () if any(key in _DOWN_NODE_TAINTS for key in keys) else keys
