"""The reports of Cluster Autoscaler on a Pod, and the types for the answer of any node autoscaler.

Source: its processors, status/eventing_scale_up_processor.go and provreq/pods_filter.go.
"""

import re
from typing import Final, NamedTuple

from ganger.domain.findings.finding import Quoted
from ganger.domain.kube.wording import first_few


class ScaleUpObstacle(NamedTuple):
    """The reason why an autoscaler adds no node, and the remedy to suggest to the user."""

    why: str
    remedy: str


class ScaleUpAnswer(NamedTuple):
    """An autoscaler's response to a pending Pod: the nodes that it adds, or why it adds none.

    `node` is the nominated Node, new or old, if it has registered. `claim` is that Node's NodeClaim.
    """

    autoscaler: str
    said: Quoted
    coming: str = ""
    obstacles: tuple[ScaleUpObstacle, ...] = ()
    node: str = ""
    claim: str = ""


_NAME: Final = "Cluster Autoscaler"
_GROWS: Final = re.compile(r"\{(\S+) (\d+)->(\d+) \(max: \d+\)\}")
_INSUFFICIENT: Final = re.compile(r"Insufficient ([\w./-]*\w)")
_CONSUMES: Final = re.compile(r"because it's consuming ProvisioningRequest [^/\s]+/([\w.-]*\w)")
_CLOUD: Final = "check the quota and the capacity of the cloud, or add another node group"
_OBSTACLES: Final = (
    (
        "max node group size reached",
        "a node group is at its maximum size",
        "raise the node group's maximum size",
    ),
    (
        "max cluster|max total nodes|exceeded quota: ",
        "the cluster is at its maximum size",
        "raise the autoscaler's limits",
    ),
    ("in backoff after failed scale-up", "the last scale-up of a node group failed", _CLOUD),
    ("not ready for scale-up", "a node group is not ready", "repair the nodes of the node group"),
    ("taint", "a new node would have a taint that is not tolerated", "tolerate the taint of the node group"),
    ("volume", "a new node could not have the volumes", "add a node group in the zone of the volumes"),
    (
        "node affinity/selector|node selector",
        "a new node would not match the node selector",
        "add a node group with these labels",
    ),
)


def parse_scale_up_event(event: Quoted) -> ScaleUpAnswer | None:
    """Parse a Cluster Autoscaler Event into the nodes it adds or why it adds none; None for other Events."""
    if event.reason == "TriggeredScaleUp":
        groups = [
            f"{name.rpartition('/')[2]} from {now} to {then} nodes"
            for name, now, then in _GROWS.findall(event.message)
        ]
        return ScaleUpAnswer(
            _NAME, event, f"grows node group {first_few(groups)}" if groups else "adds a node"
        )
    if event.reason == "FailedScaleUp":
        return ScaleUpAnswer(_NAME, event, obstacles=(ScaleUpObstacle("its scale-up failed", _CLOUD),))
    if not event.reason and (request := _CONSUMES.search(event.message)):
        why = f"only ProvisioningRequest {request[1]} gets nodes for these Pods"
        remedy = f"read the conditions of ProvisioningRequest {request[1]}; if it is over, create a new one"
        return ScaleUpAnswer(_NAME, event, obstacles=(ScaleUpObstacle(why, remedy),))
    if event.reason != "NotTriggerScaleUp":
        return None
    known = [ScaleUpObstacle(*ours) for words, *ours in _OBSTACLES if re.search(words, event.message)]
    if short := first_few(sorted(set(_INSUFFICIENT.findall(event.message)))):
        remedy = f"add a node group with enough {short}, or declare it in the template of an empty group"
        known.append(ScaleUpObstacle(f"it expects too little {short} on a new node", remedy))
    return ScaleUpAnswer(_NAME, event, obstacles=tuple(known))
