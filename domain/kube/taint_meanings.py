"""What a taint says about its node or device: that it has a fault, that it goes away, or neither.

No standard names the taints of bad hardware, and most health checkers let their users choose the key. So a
fault is known by the words in a taint. The words cover the taints of NVSentinel, NVIDIA's DRA driver, AMD's
GPU operator, SageMaker HyperPod, AKS, Google's cluster health scanner, IBM's Autopilot and medik8s.
"""

import re
from typing import Final

from ganger.domain.kube.taints import CORDON_KEY, NOT_READY_TAINTS, Taint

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
