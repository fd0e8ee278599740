"""The reports of Karpenter on a Pod. Source: its pkg/controllers/provisioning/scheduling."""

import re
from collections.abc import Mapping
from typing import Final

from ganger.domain.findings.finding import Quoted
from ganger.domain.kube.wording import first_few
from ganger.domain.workloads.reporters.cluster_autoscaler import ScaleUpAnswer, ScaleUpObstacle

NODE_CLAIM_EVENT_NAMESPACE: Final = "default"
"""The namespace of the Events about NodeClaims, which have none themselves."""

_NAME: Final = "Karpenter"
_CLAIM: Final = re.compile(r"\b(?:nodeclaim|machine)/([^\s,]+)")
_NODE: Final = re.compile(r"\bnode/([^\s,]+)")
_FULL_POOL: Final = re.compile(
    r'(?:exceed limits|limits have been exhausted) for nodepool(?::? "| \(NodePool=)([\w.-]+)'
)
_OBSTACLES: Final = (
    (
        "exceed (provisioner )?limits|limits have been exhausted",
        "a NodePool is at its limits",
        "raise spec.limits of the NodePool",
    ),
    (
        "no instance type",
        "no instance type suits the Pods",
        "allow more instance types in a NodePool, or request less",
    ),
    (
        "did not tolerate",
        "a NodePool has a taint that is not tolerated",
        "tolerate the taint of the NodePool",
    ),
    (
        "incompatible requirements",
        "a NodePool does not match the node selector",
        "change the node selector or the requirements of a NodePool",
    ),
    (
        "unsatisfiable topology",
        "no new node meets the rules of topology",
        "loosen the Pods' affinity or spread constraints",
    ),
    ("no (dynamic )?nodepools found", "it has no NodePool", "create a NodePool"),
)


def parse_scale_up_event(event: Quoted) -> ScaleUpAnswer | None:
    """Parse a Karpenter Event about a Pod into the node that Karpenter adds, or why it adds none.

    None if `event` is not from Karpenter, or names only a node that exists.
    """
    if event.reason == "Nominated" and (claim := _CLAIM.search(event.message)):
        node = _NODE.search(event.message)
        coming = f"starts a node for NodeClaim {claim[1]}"
        return ScaleUpAnswer(_NAME, event, coming, node=node[1] if node else "", claim=claim[1])
    if event.reason != "FailedScheduling" or not event.message.startswith("Failed to schedule pod"):
        return None
    known = [ScaleUpObstacle(*ours) for words, *ours in _OBSTACLES if re.search(words, event.message)]
    if full := first_few(sorted(set(_FULL_POOL.findall(event.message)))):
        known[0] = ScaleUpObstacle(
            f"the limits of NodePool {full} are reached", f"raise spec.limits of NodePool {full}"
        )
    return ScaleUpAnswer(_NAME, event, obstacles=tuple(known))


def is_failed_launch(kind: str, reason: str) -> bool:
    """Whether an Event reports that a NodeClaim gets no machine. Source: nodeclaim/lifecycle/launch.go."""
    return kind == "NodeClaim" and reason == "InsufficientCapacityError"


def failed_launch_answer(answer: ScaleUpAnswer, said: Quoted) -> ScaleUpAnswer:
    """Report that the cloud had no capacity for a NodeClaim. Karpenter then retries with a new one."""
    why = f"the cloud had no capacity or quota for NodeClaim {answer.claim}"
    remedy = "allow more instance types, zones or capacity types in the NodePool, or check the cloud's quota"
    return ScaleUpAnswer(_NAME, said, obstacles=(ScaleUpObstacle(why, remedy),))


def is_node_initializing(labels: Mapping[str, str]) -> bool:
    """Whether a node's labels show that Karpenter has registered it, but not yet marked it initialized."""
    return "karpenter.sh/registered" in labels and "karpenter.sh/initialized" not in labels
