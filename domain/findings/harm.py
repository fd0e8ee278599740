"""The order of remedies: those that were tested first, and among them the least harmful."""

import enum
from typing import Final

from ganger.domain.findings.edits import ChangeObject, RecreateObjects
from ganger.domain.findings.finding import Remedy


class Harm(enum.IntEnum):
    """What a remedy costs, the least first."""

    NOTHING = enum.auto()
    MORE_NODES = enum.auto()
    STOPS_OTHERS = enum.auto()
    FEWER_PODS = enum.auto()
    RECREATES = enum.auto()
    LIFTS_POLICY = enum.auto()
    """A rule that protects a namespace or the cluster goes, for all later jobs too."""
    OTHER_REQUESTS = enum.auto()


USE_POLICY: Final = "usePolicyGpu"
"""The kind of the remedy to choose the policy `gpu`."""

_KINDS: Final = {
    Harm.MORE_NODES: "addNode addNodes scaleUp",
    Harm.STOPS_OTHERS: "delete",
    Harm.FEWER_PODS: "lowerMinimum",
    Harm.RECREATES: "changeScheduler changeTemplate dropConstraint fixTemplate raisePriority renameResource "
    "reorder resubmit tolerate useGangs",
    Harm.LIFTS_POLICY: "changeLimitRange changePodSecurity deletePolicy preemptOthers",
    Harm.OTHER_REQUESTS: "dropRequest lowerRequest",
}
_HARM_OF: Final = {kind: harm for harm, kinds in _KINDS.items() for kind in kinds.split()}
"""Other kinds cost nothing by themselves."""


def harm_of(remedy: Remedy) -> Harm:
    """The worst that `remedy` does. The kinds of a combined one are joined by `+`."""
    kinds = set(remedy.kind.split("+"))
    if remedy.edits and all(isinstance(each, ChangeObject) and each.kind == "Pod" for each in remedy.edits):
        kinds.discard("tolerate")  # a Pod that exists can get a toleration
    harms = [_HARM_OF.get(kind, Harm.NOTHING) for kind in kinds]
    if remedy.evicts or remedy.loses:
        harms.append(Harm.STOPS_OTHERS)
    if any(isinstance(each, RecreateObjects) for each in remedy.edits):
        harms.append(Harm.RECREATES)
    return max(harms, default=Harm.NOTHING)


def least_harm_first(remedy: Remedy) -> tuple[int, ...]:
    """The sort key of remedies. Equal ones keep the order in which they were found."""
    return (
        not remedy.proved,
        bool(remedy.remains),
        harm_of(remedy),
        sum(each.gpus for each in remedy.loses),
        sum(each.pods for each in remedy.loses),
        sum(each.run_seconds for each in remedy.loses),
    )
