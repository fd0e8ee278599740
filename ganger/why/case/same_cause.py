"""Whether another scheduler refuses something for the cause that ganger finds.

The words are those of kube-scheduler's plugins, which Volcano and KAI use too, and a few of their own.
"""

import re
from collections.abc import Sequence
from typing import Final

from ganger.explaining.analysis import RootCause
from ganger.interpreting.describing.figures.causes import CauseKind

_PATTERN_BY_CAUSE: Final = {
    CauseKind.RESOURCES: r"insufficient|too many pods|enough resources|overused|resource fit|pipelined",
    CauseKind.CORDONS: r"node(?:\(s\) were| is) unschedulable",
    CauseKind.TAINTS: r"taint",
    CauseKind.AFFINITY: r"(?<!volume node )(?<!volume's node )affinity|selector|requested node name",
    CauseKind.FEATURES: r"required features|declared features",
    CauseKind.PORTS: r"free ports",
    CauseKind.TOPOLOGY: r"topology|hypernode",
    CauseKind.VOLUMES: r"volume|pvc|storage",
    CauseKind.RESOURCE_CLAIMS: r"resource ?claim|allocate all claims|device ?class|resource pools?",
}
_INSUFFICIENT_RESOURCE: Final = re.compile(r"(?:Insufficient|overused) ([^\s,;:]*[^\s,;:.])")


def causes_in_messages(messages: Sequence[str]) -> set[CauseKind]:
    """Return the causes that scheduler messages name. A message about quota counts only as QUOTA."""
    causes = set()
    for text in map(str.lower, messages):
        if "quota" in text:
            causes.add(CauseKind.QUOTA)
        else:
            causes.update(kind for kind, sign in _PATTERN_BY_CAUSE.items() if re.search(sign, text))
    return causes


def messages_match_cause(cause: RootCause | None, messages: Sequence[str]) -> bool | None:
    """Return whether the scheduler's messages name ganger's cause; None if they cannot be compared."""
    named = causes_in_messages(messages)
    if cause is None or not named:
        return None
    short_of = {name for message in messages for name in _INSUFFICIENT_RESOURCE.findall(message)}
    if CauseKind.RESOURCES in named and cause.resource in short_of:
        return True
    if cause.kind is CauseKind.RESOURCES and short_of and cause.resource not in (None, "pods"):
        return False
    if cause.kind in named or cause.kind_on_nodes in named - {CauseKind.RESOURCES}:
        return True
    lacks_in_domain = cause.kind is CauseKind.TOPOLOGY and cause.resource is not None
    if lacks_in_domain and CauseKind.RESOURCES in named and not short_of:
        return True
    return False if cause.kind in _PATTERN_BY_CAUSE and CauseKind.QUOTA not in named else None
