"""Compares the texts of conditions with those that were recorded from kube-scheduler 1.37.2.

ganger writes a few of them differently on purpose. docs/compatibility.md has the reasons.
"""

import re

from ganger.domain.kube.messages import NOT_HELPFUL

_ONE_PLACEMENT = "pod group is unschedulable, 0/1 placements are available, first placement status: "
_DEALLOCATION = ", deallocation and deletion of ResourceClaims completed"
_NOT_FOUND = re.compile(r"^(0/(\d+) nodes are available: .*\.) not found$")


def translated(recorded: str, *, plain: bool) -> str:
    """`recorded` as it is compared. `plain`: its group has no topology constraint and no parent."""
    text = as_ganger(recorded, plain=plain)
    return text if plain else loose(text)


def as_ganger(recorded: str, *, plain: bool) -> str:
    """`recorded` as ganger writes it.

    ganger names placements only for a group that is not `plain`. It does not say that no claims were given
    back, and says once what preemption found. Where PreFilter has refused a single Pod, it writes what
    preemption found in place of `not found`.
    """
    text = recorded.replace(_ONE_PLACEMENT, "") if plain else recorded
    text = text.replace(_DEALLOCATION, "")
    text = _NOT_FOUND.sub(rf"\1 preemption: 0/\2 nodes are available: \2 {NOT_HELPFUL}.", text)
    return re.sub(r"(, pod group preemption: .+?)\1+$", r"\1", text)


def loose(text: str) -> str:
    """`text` without what ganger adds for trees: which group pulled which down, what the minimum is of."""
    text = re.sub(r'(?:parent|ancestor) composite pod group "[^"]*" is unschedulable: ', "", text)
    text = text.replace("minGroupCount (", "minCount (")
    return re.sub(r"(pod group is unschedulable, )\1+", r"\1", text)
