"""What Karpenter says of a Pod. Source: its pkg/controllers/provisioning/scheduling."""

import re
from typing import Final

from ganger.domain.findings.finding import Quoted
from ganger.live.reporters.scale_up import ScaleUpAnswer, ScaleUpObstacle

_NAME: Final = "Karpenter"
_CLAIM: Final = re.compile(r"\b(?:nodeclaim|machine)/([^\s,]+)")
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


def answer_in(event: Quoted) -> ScaleUpAnswer | None:
    """None if `event` is not from Karpenter, or names only a node that exists."""
    if event.reason == "Nominated" and (claim := _CLAIM.search(event.message)):
        return ScaleUpAnswer(_NAME, event, f"starts a node for NodeClaim {claim[1]}")
    if event.reason != "FailedScheduling" or not event.message.startswith("Failed to schedule pod"):
        return None
    known = (ScaleUpObstacle(*ours) for words, *ours in _OBSTACLES if re.search(words, event.message))
    return ScaleUpAnswer(_NAME, event, obstacles=tuple(known))
