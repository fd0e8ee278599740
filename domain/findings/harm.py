"""The order of remedies: those that keep the job as it is, then those that change it, then those that stop
Pods. In each of the three, tested ones come first, and then the least harmful."""

import enum
from math import fsum
from typing import Final

from ganger.domain.findings.edits import RecreateObjects
from ganger.domain.findings.finding import Remedy


class Harm(enum.IntEnum):
    """What a remedy costs, the least first."""

    AS_MEANT = enum.auto()
    """A misspelt value is corrected, so the job becomes what its user meant."""
    NOTHING = enum.auto()
    MORE_NODES = enum.auto()
    OTHER_PLACE = enum.auto()
    """The job gets another queue or priority. This and the next four change the job, or a policy."""
    FEWER_PODS = enum.auto()
    RECREATES = enum.auto()
    LIFTS_POLICY = enum.auto()
    """A rule that protects a namespace or the cluster goes, for all later jobs too."""
    OTHER_REQUESTS = enum.auto()


USE_POLICY: Final = "usePolicyGpu"
"""The kind of the remedy to choose the policy `gpu`."""

_KINDS: Final = {
    Harm.AS_MEANT: "correctValue renameResource",
    Harm.MORE_NODES: "addNode addNodes scaleUp",
    Harm.OTHER_PLACE: "makePreemptible usePriorityClass useQueue",
    Harm.FEWER_PODS: "fixMinimum lowerMinimum",
    Harm.RECREATES: "changeOrder changeScheduler changeTemplate dropConstraint fixTemplate raisePriority "
    "reorder resubmit tolerate useGangs",
    Harm.LIFTS_POLICY: "changeLimitRange changePodSecurity deletePolicy preemptOthers",
    Harm.OTHER_REQUESTS: "dropRequest lowerRequest",
}
_HARM_OF: Final = {kind: harm for harm, kinds in _KINDS.items() for kind in kinds.split()}
"""Other kinds cost nothing by themselves."""


def harm_of(remedy: Remedy) -> Harm:
    """The worst that `remedy` does besides stopping Pods. The kinds of a combined one are joined by `+`."""
    kinds = set(remedy.kind.split("+"))
    harm = max((_HARM_OF.get(kind, Harm.NOTHING) for kind in kinds), default=Harm.NOTHING)
    if harm is not Harm.AS_MEANT and any(isinstance(each, RecreateObjects) for each in remedy.edits):
        return max(harm, Harm.RECREATES)
    return harm


def least_harm_first(remedy: Remedy) -> tuple[int, ...]:
    """The sort key of remedies. One that is not enough is last. Equal ones keep their order."""
    harm, kinds = harm_of(remedy), remedy.kind.split("+")
    stops = bool(remedy.evicts or remedy.loses or {"delete", "deleteMembers"}.intersection(kinds))
    return (
        bool(remedy.remains),
        stops,
        stops or harm >= Harm.OTHER_PLACE or remedy.kind == USE_POLICY,
        not remedy.proved,
        round(1000 * fsum(each.cards for each in remedy.loses)),
        sum(each.pods for each in remedy.loses),
        sum(each.run_seconds for each in remedy.loses),
        harm,
    )
