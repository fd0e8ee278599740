"""The reports of Karpenter on a Pod. Source: its pkg/controllers/provisioning/scheduling."""

import re
from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import QuotedText
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.reporters.cluster_autoscaler import (
    Distance,
    ScaleUpAnswer,
    ScaleUpObstacle,
    quote_first_few,
)

NODE_CLAIM_EVENT_NAMESPACE: Final = "default"
"""The namespace of the Events about NodeClaims, which have none themselves."""

KARPENTER: Final = "Karpenter"
_CLAIM: Final = re.compile(r"\b(?:nodeclaim|machine)/([^\s,]+)")
_NODE: Final = re.compile(r"\bnode/([^\s,]+)")
_FULL_POOL: Final = re.compile(
    r'(?:exceed limits|limits have been exhausted) for nodepool(?::? "| \(NodePool=)([\w.-]+)'
)
_POOL_WITHOUT_TYPE: Final = re.compile(r"no instance type[^;]*?karpenter\.sh/nodepool In \[([\w.-]+)\]")
_TAINT: Final = re.compile(r"did not tolerate (?:taint \(taint=|taint \"|)([^\s;\"()]+)")
_OBSTACLES: Final = {
    "exceed (provisioner )?limits|limits have been exhausted": ScaleUpObstacle(
        "a NodePool is at its limits", "raise spec.limits of the NodePool", Distance.LIMIT
    ),
    "incompatible requirements": ScaleUpObstacle(
        "a NodePool does not match the node selector",
        "change the node selector or the requirements of a NodePool",
        Distance.SELECTOR,
    ),
    "no instance type": ScaleUpObstacle(
        "no instance type suits the Pods",
        "allow more instance types in a NodePool, or request less",
        Distance.INSTANCE_TYPE,
    ),
    "unsatisfiable topology": ScaleUpObstacle(
        "no new node meets the rules of topology", "loosen the Pods' affinity or spread constraints"
    ),
    "no (dynamic )?nodepools found": ScaleUpObstacle("it has no NodePool that is ready", "create a NodePool"),
}


def parse_scale_up_event(event: Quoted) -> ScaleUpAnswer | None:
    """Parse a Karpenter Event about a Pod into the node that Karpenter adds, or why it adds none.

    None if `event` is not from Karpenter, or names only a node that exists.
    """
    if event.reason == "Nominated" and (claim := _CLAIM.search(event.message)):
        node = _NODE.search(event.message)
        coming = ("starts a node for NodeClaim ", QuotedText(claim[1]))
        return ScaleUpAnswer(KARPENTER, event, coming, node=node[1] if node else "", claim=claim[1])
    is_own = event.by.startswith("karpenter") or event.message.startswith("Failed to schedule pod")
    if event.reason != "FailedScheduling" or not is_own:
        return None
    known = [
        _with_pools(each, event.message)
        for words, each in _OBSTACLES.items()
        if re.search(words, event.message)
    ]
    if taints := quote_first_few(dict.fromkeys(_TAINT.findall(event.message))):
        why = ("the Pods do not tolerate the taint ", *taints, " of a NodePool")
        known.append(
            ScaleUpObstacle(
                why, "tolerate the taint of the NodePool that is meant for this job", Distance.TAINT
            )
        )
    return ScaleUpAnswer(KARPENTER, event, obstacles=tuple(known))


def _with_pools(obstacle: ScaleUpObstacle, message: str) -> ScaleUpObstacle:
    if obstacle.distance is Distance.INSTANCE_TYPE:
        return obstacle._replace(pools=tuple(_POOL_WITHOUT_TYPE.findall(message)))
    if obstacle.distance is not Distance.LIMIT or not (full := sorted(set(_FULL_POOL.findall(message)))):
        return obstacle
    pools = quote_first_few(full)
    why = ("the limits of NodePool ", *pools, " are reached")
    return ScaleUpObstacle(why, ("raise spec.limits of NodePool ", *pools), Distance.LIMIT, tuple(full))


def disruption_protection(event: Quoted) -> str:
    """If the Event says that Karpenter chose to evict a Pod, return the annotation that prevents it.

    An expired or interrupted node goes all the same. Source: terminator, evictionReason.
    """
    is_voluntary = event.message.removeprefix("Evicted pod: ") in ("Drifted", "Empty", "Underutilized")
    return 'karpenter.sh/do-not-disrupt: "true"' if event.reason == "Evicted" and is_voluntary else ""


def is_failed_launch(kind: str, reason: str) -> bool:
    """Whether an Event reports that a NodeClaim gets no machine. Source: nodeclaim/lifecycle/launch.go."""
    return kind == "NodeClaim" and reason == "InsufficientCapacityError"


def failed_launch_answer(answer: ScaleUpAnswer, said: Quoted) -> ScaleUpAnswer:
    """Report that the cloud had no capacity for a NodeClaim. Karpenter then retries with a new one."""
    why = ("the cloud had no capacity or quota for NodeClaim ", QuotedText(answer.claim))
    remedy = "allow more instance types, zones or capacity types in the NodePool, or check the cloud's quota"
    obstacle = ScaleUpObstacle(why, remedy, provider_error=said.message)
    only_code = replace(said, message=said.reason)  # tenants see the quote
    return ScaleUpAnswer(KARPENTER, only_code, obstacles=(obstacle,))


def is_node_initializing(labels: Mapping[str, str]) -> bool:
    """Whether a node's labels show that Karpenter has registered it, but not yet marked it initialized."""
    return "karpenter.sh/registered" in labels and "karpenter.sh/initialized" not in labels
