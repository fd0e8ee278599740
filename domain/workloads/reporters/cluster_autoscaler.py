"""The reports of Cluster Autoscaler on a Pod, and the types for the answer of any node autoscaler.

Source: its processors, status/eventing_scale_up_processor.go and provreq/pods_filter.go.
"""

import enum
import re
from typing import Final, NamedTuple

from ganger.domain.findings.finding import Quoted
from ganger.domain.kube.wording import first_few


class Distance(enum.IntEnum):
    """How far a pool or a node group is from adding a node, by what stops it. The nearest is first."""

    LIMIT = enum.auto()
    NOT_READY = enum.auto()
    TAINT = enum.auto()
    SELECTOR = enum.auto()
    INSTANCE_TYPE = enum.auto()
    OTHER = enum.auto()


class ScaleUpObstacle(NamedTuple):
    """The reason why an autoscaler adds no node, the remedy to suggest, and the `pools` that it names."""

    why: str
    remedy: str
    distance: Distance = Distance.OTHER
    pools: tuple[str, ...] = ()
    command: str = ""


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
    node_count: int = 1


CLUSTER_AUTOSCALER: Final = "Cluster Autoscaler"
_GROWS: Final = re.compile(r"\{(\S+) (\d{1,9})->(\d{1,9}) \(max: \d+\)\}")
_INSUFFICIENT: Final = re.compile(r"Insufficient ([\w./-]*\w)")
_TAINT: Final = re.compile(r"taint (\{[^}]*\})")
_CONSUMES: Final = re.compile(r"because it's consuming ProvisioningRequest [^/\s]+/([\w.-]*\w)")
_CLOUD: Final = "check the quota and the capacity of the cloud, or add another node group"
_OBSTACLES: Final = (
    (
        "max node group size reached",
        "a node group is at its maximum size",
        "raise the node group's maximum size",
        Distance.LIMIT,
    ),
    (
        "max cluster|max total nodes|exceeded quota: ",
        "the cluster is at its maximum size",
        "raise the autoscaler's limits",
        Distance.LIMIT,
    ),
    (
        "in backoff after failed scale-up",
        "the last scale-up of a node group failed",
        _CLOUD,
        Distance.NOT_READY,
    ),
    (
        "not ready for scale-up",
        "a node group is not ready",
        "repair the nodes of the node group",
        Distance.NOT_READY,
    ),
    (
        "volume",
        "a new node could not have the volumes",
        "add a node group in the zone of the volumes",
        Distance.SELECTOR,
    ),
    (
        "node affinity/selector|node selector",
        "a new node would not match the node selector",
        "add a node group with these labels",
        Distance.SELECTOR,
    ),
)


def parse_scale_up_event(event: Quoted) -> ScaleUpAnswer | None:
    """Parse a Cluster Autoscaler Event into the nodes it adds or why it adds none; None for other Events."""
    if event.reason == "TriggeredScaleUp":
        grown = _GROWS.findall(event.message)
        groups = [f"{name.rpartition('/')[2]} from {now} to {then} nodes" for name, now, then in grown]
        coming = f"grows node group {first_few(groups)}" if groups else "adds a node"
        count = sum(int(then) - int(now) for _, now, then in grown)
        return ScaleUpAnswer(CLUSTER_AUTOSCALER, event, coming, node_count=count)
    if event.reason == "FailedScaleUp":
        return ScaleUpAnswer(
            CLUSTER_AUTOSCALER, event, obstacles=(ScaleUpObstacle("its scale-up failed", _CLOUD),)
        )
    if not event.reason and (request := _CONSUMES.search(event.message)):
        why = f"only ProvisioningRequest {request[1]} gets nodes for these Pods"
        remedy = f"read the conditions of ProvisioningRequest {request[1]}; if it is over, create a new one"
        return ScaleUpAnswer(CLUSTER_AUTOSCALER, event, obstacles=(ScaleUpObstacle(why, remedy),))
    if event.reason != "NotTriggerScaleUp":
        return None
    known = [
        ScaleUpObstacle(why, cure, distance)
        for words, why, cure, distance in _OBSTACLES
        if re.search(words, event.message)
    ]
    if "taint" in event.message:
        taints = " ".join(
            filter(None, ("the taint", first_few(dict.fromkeys(_TAINT.findall(event.message)))))
        )
        cure = f"tolerate {taints}, if that node group is meant for this job"
        known.append(
            ScaleUpObstacle(f"the Pods do not tolerate {taints} of a new node", cure, Distance.TAINT)
        )
    if short := first_few(sorted(set(_INSUFFICIENT.findall(event.message)))):
        remedy = f"add a node group with enough {short}, or declare it in the template of an empty group"
        known.append(
            ScaleUpObstacle(f"it expects too little {short} on a new node", remedy, Distance.INSTANCE_TYPE)
        )
    return ScaleUpAnswer(CLUSTER_AUTOSCALER, event, obstacles=tuple(known))


def scale_down_protection(event: Quoted) -> str:
    """If the Event says that a scale-down evicted a Pod, return the annotation that prevents it."""
    is_eviction = event.reason == "ScaleDown" and "node scale down" in event.message
    return 'cluster-autoscaler.kubernetes.io/safe-to-evict: "false"' if is_eviction else ""
