"""The reports of Cluster Autoscaler on a Pod, and the types for the answer of any node autoscaler.

Source: its processors, status/eventing_scale_up_processor.go and provreq/pods_filter.go.
"""

import enum
import re
from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from ganger.domain.kube.phrase import Phrase, QuotedText, join_first_few, phrase
from ganger.interpreting.findings.commands import Command
from ganger.interpreting.findings.finding import Quoted


class Distance(enum.IntEnum):
    """How far a pool or a node group is from adding a node, by what stops it. The nearest is first."""

    LIMIT = enum.auto()
    NOT_READY = enum.auto()
    TAINT = enum.auto()
    SELECTOR = enum.auto()
    INSTANCE_TYPE = enum.auto()
    OTHER = enum.auto()


class ScaleUpObstacle(NamedTuple):
    """The reason why an autoscaler adds no node, the remedy to suggest, and the `pools` that it names.

    `why` is one clause, and `details` are further facts. `other_remedies` are for other node groups.
    `provider_error` can name an account, so it is private.
    """

    why: str | Phrase
    remedy: str | Phrase
    distance: Distance = Distance.OTHER
    pools: tuple[str, ...] = ()
    command: Command | None = None
    details: tuple[str | Phrase, ...] = ()
    other_remedies: tuple[str | Phrase, ...] = ()
    provider_error: str = ""
    is_certain: bool = True
    """False if nodes may still come, in a way that ganger does not read."""
    allows_manual_nodes: bool = False
    """True if the suitable nodes may be outside all node groups, so that more can be added by hand."""


class ScaleUpAnswer(NamedTuple):
    """An autoscaler's response to a pending Pod: the nodes that it adds, or why it adds none.

    `node` is the nominated Node, new or old, if it has registered. `claim` is that Node's NodeClaim.
    `groups` has the names of the node groups that grow.
    """

    autoscaler: str
    said: Quoted
    coming: Phrase = ()
    obstacles: tuple[ScaleUpObstacle, ...] = ()
    node: str = ""
    claim: str = ""
    node_count: int = 1
    groups: tuple[str, ...] = ()


CLUSTER_AUTOSCALER: Final = "Cluster Autoscaler"
FAILURE: Final = "FailedScaleUp"
REFUSAL: Final = "NotTriggerScaleUp"
PRIORITY_CUTOFF: Final = -10
"""The default of `--expendable-pods-priority-cutoff`. Pods below it get no nodes, and no Events."""
_COUNTED_REASON: Final = re.compile(r"[:,] (\d{1,9}) ")
_GROWS: Final = re.compile(r"\{(\S+) (\d{1,9})->(\d{1,9}) \(max: \d+\)\}")
_INSUFFICIENT: Final = re.compile(r"Insufficient ([\w./-]*\w)")
_TAINT: Final = re.compile(r"taint \{([^:}]*)")
_CONSUMES: Final = re.compile(r"because it's consuming ProvisioningRequest [^/\s]+/([\w.-]*\w)")
_BARE_REFUSAL: Final = re.compile(r"(?:pod didn't trigger scale-up(?: \(it wouldn't fit[^)]*\))?)?\W*")
_CLOUD: Final = "check the quota and the capacity of the cloud, or add another node group"

AT_MAXIMUM: Final = ScaleUpObstacle(
    "a node group is at its maximum size", "raise the node group's maximum size", Distance.LIMIT
)
IN_BACKOFF: Final = ScaleUpObstacle(
    "the last scale-up of a node group failed or timed out",
    "check the quota and the capacity of the cloud, and that new nodes can join the cluster",
    Distance.NOT_READY,
)
UNHEALTHY: Final = ScaleUpObstacle(
    "a node group is not ready", "repair the nodes of the node group", Distance.NOT_READY
)
SKIP_REASONS: Final = (AT_MAXIMUM, IN_BACKOFF, UNHEALTHY)
"""The reasons that come from a group's state, whether or not the group suits the Pod."""
UNTOLERATED_TAINT: Final = ScaleUpObstacle(
    "the Pods do not tolerate the taint of a new node",
    "tolerate the taint, if that node group is meant for this job",
    Distance.TAINT,
)
WRONG_LABELS: Final = ScaleUpObstacle(
    "a new node would not match the node selector",
    "correct the node selector, or else add a node group with these labels",
    Distance.SELECTOR,
)
VOLUMES_OUT_OF_REACH: Final = ScaleUpObstacle(
    "a new node could not have the volumes", "add a node group in the zone of the volumes", Distance.SELECTOR
)
HALTED: Final = ScaleUpObstacle(
    "too many nodes are not ready, so that its status calls the cluster unhealthy",
    "repair or remove the nodes that are not ready",
    Distance.NOT_READY,
)
NO_GROUPS: Final = ScaleUpObstacle(
    "its status shows no node groups",
    "give the autoscaler a node group that suits the Pods",
    allows_manual_nodes=True,
)
_OBSTACLES: Final = {
    "max node group size reached": AT_MAXIMUM,
    "max cluster|max total nodes|exceeded quota: ": ScaleUpObstacle(
        "the cluster is at its maximum size", "raise the autoscaler's limits", Distance.LIMIT
    ),
    "in backoff after failed scale-up": IN_BACKOFF,
    "not ready for scale-up": UNHEALTHY,
    "taint": UNTOLERATED_TAINT,
    "[Vv]olume": VOLUMES_OUT_OF_REACH,
    "node affinity/selector|node selector": WRONG_LABELS,
}


def parse_scale_up_event(event: Quoted) -> ScaleUpAnswer | None:
    """Parse a Cluster Autoscaler Event into the nodes it adds or why it adds none; None for other Events."""
    if event.reason == "TriggeredScaleUp":
        return growth_answer(
            event, [(name, int(now), int(then)) for name, now, then in _GROWS.findall(event.message)]
        )
    if event.reason == FAILURE:
        return ScaleUpAnswer(
            CLUSTER_AUTOSCALER, event, obstacles=(ScaleUpObstacle("its scale-up failed", _CLOUD),)
        )
    if not event.reason and (request := _CONSUMES.search(event.message)):
        why = f"only ProvisioningRequest {request[1]} gets nodes for these Pods, and it was not read"
        remedy = (
            f"read the conditions of ProvisioningRequest {request[1]}, and create a new one if it is over"
        )
        obstacle = ScaleUpObstacle(why, remedy, is_certain=False)
        return ScaleUpAnswer(CLUSTER_AUTOSCALER, event, obstacles=(obstacle,))
    return ScaleUpAnswer(CLUSTER_AUTOSCALER, event) if event.reason == REFUSAL else None


def growth_answer(said: Quoted, growths: Sequence[tuple[str, int, int]]) -> ScaleUpAnswer:
    """Return the answer for growing groups, each with its name, its old size and its new size."""
    groups = [
        (QuotedText(short_group_name(name)), f" from {old} to {new} nodes") for name, old, new in growths
    ]
    return ScaleUpAnswer(
        CLUSTER_AUTOSCALER,
        said,
        ("grows node group ", *join_first_few(groups)) if groups else ("adds a node",),
        node_count=max(sum(new - old for _, old, new in growths), 1),
        groups=tuple(name for name, _, _ in growths),
    )


def short_group_name(name: str) -> str:
    """Return the last part of a group's name, which is a URL with some providers."""
    return name.rpartition("/")[2]


def count_refusal_reasons(message: str) -> Counter[ScaleUpObstacle]:
    """Return how many node groups have each reason of a refusal."""
    _, *parts = _COUNTED_REASON.split(message)
    parts = parts or ["1", message]
    unknown = unknown_reason_obstacle(CLUSTER_AUTOSCALER)
    reasons = Counter[ScaleUpObstacle]()
    for text, count in sorted(zip(parts[1::2], parts[::2], strict=True)):
        known = (obstacle for words, obstacle in _OBSTACLES.items() if re.search(words, text))
        short = _INSUFFICIENT.search(text)
        reasons[size_obstacle(short[1]) if short else next(known, unknown)] += int(count)
    return reasons


def has_reason(refusal: str) -> bool:
    """Whether a refusal has more than its fixed first words. Without node groups, it ends there."""
    return _BARE_REFUSAL.fullmatch(refusal) is None


def unknown_reason_obstacle(autoscaler: str) -> ScaleUpObstacle:
    why = "the autoscaler reported a reason that ganger does not recognize"
    return ScaleUpObstacle(why, f"remove the cause that {autoscaler} names")


def taint_keys_in(message: str) -> list[str]:
    return sorted(set(_TAINT.findall(message)))


def quote_first_few(names: Iterable[str]) -> Phrase:
    """Join the first few of the names that an autoscaler reports."""
    return join_first_few((QuotedText(name),) for name in names)


def taint_obstacle(taints: str | Phrase) -> ScaleUpObstacle:
    if not taints:
        return UNTOLERATED_TAINT
    why = phrase("the Pods do not tolerate the taint ", taints, " of a new node")
    cure = phrase("tolerate ", taints, ", if that node group is meant for this job")
    return ScaleUpObstacle(why, cure, Distance.TAINT)


def size_obstacle(resources: str) -> ScaleUpObstacle:
    cure = f"request less {resources}, or add a node group with larger nodes"
    if "/" in resources:
        cure = f"add a node group with enough {resources}, or declare it in the template of an empty group"
    return ScaleUpObstacle(
        f"a new node would have too little {resources}, by its estimate", cure, Distance.INSTANCE_TYPE
    )


def scale_down_protection(event: Quoted) -> str:
    """If the Event says that a scale-down evicted a Pod, return the annotation that prevents it."""
    is_eviction = event.reason == "ScaleDown" and "node scale down" in event.message
    return 'cluster-autoscaler.kubernetes.io/safe-to-evict: "false"' if is_eviction else ""
