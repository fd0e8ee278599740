"""The parts of a map of nodes, as the API sends them."""

import enum

from msgspec import UNSET, UnsetType

from ganger.domain.describing.figures import ExplanationPart, LogMoment, ObjectRef


class NodeFit(enum.StrEnum):
    """What a gang finds on a node, the best first. `unused` is for a gang of which no Pod waits."""

    RUNS = "runs"
    NOMINATED = "nominated"
    FITS = "fits"
    HELD = "held"
    FULL = "full"
    TOO_SMALL = "tooSmall"
    RULED_OUT = "ruledOut"
    UNUSED = "unused"


class MappedNode(ExplanationPart, frozen=True, kw_only=True):
    """A node which `takes` so many waiting Pods, or none for a `reason`.

    `running` and `nominated` count the gang's own Pods there. `free` and `allocatable` are quantities of the
    map's resource. `holders` are the other jobs which have what is missing there, the largest first.
    `heldFor` are the gangs for which the policy `gpu` holds room there. If only that keeps it off, the node
    is `held`.
    """

    name: str
    finding: NodeFit
    takes: int
    running: int
    nominated: int
    free: str
    allocatable: str
    reason: str
    holders: tuple[str, ...]
    held_for: tuple[str, ...] | UnsetType = UNSET


class MappedDomain(ExplanationPart, frozen=True, kw_only=True):
    """The nodes with one value of a label, the best first; `name` is None for those without the label.

    `fit` of the needed Pods fit there, and `running` Pods of the gang are there.
    """

    name: str | None
    fit: int
    running: int
    nodes: tuple[MappedNode, ...]


class NodeMap(ExplanationPart, frozen=True, kw_only=True):
    """All nodes by their `label`, the best domain first. There are no domains if no Pod waits or runs.

    `group` is the subject of the group that needs room for `needed` more Pods, of which `fit` fit. With
    `oneDomain` they must be in one domain. Reasons are about `pod`, which has `asked` for `resource`.
    `otherPods` wait in other groups of the tree, and are not counted.
    """

    object: ObjectRef
    at: LogMoment
    group: str | None = None
    pod: str | None = None
    resource: str | None = None
    asked: str | None = None
    needed: int = 0
    fit: int = 0
    other_pods: int = 0
    label: str | None = None
    one_domain: bool = False
    domains: tuple[MappedDomain, ...] = ()
