"""Checks during an attempt whether minCount members of a gang can still get nodes.

Whether enough members exist is checked before the attempt, in `domain/state/gating.py`.

Source: kube-scheduler 1.37, GangScheduling; KEP-4671.
"""

import enum


class QuorumCheck(enum.Enum):
    """Whether a gang has its minCount, can still get it, or cannot."""

    MET = "met"
    POSSIBLE = "possible"
    IMPOSSIBLE = "impossible"


def check_quorum(minimum: int, scheduled: int, remaining: int) -> QuorumCheck:
    """Return MET if `scheduled` reaches `minimum`, POSSIBLE if it still can, else IMPOSSIBLE.

    `scheduled` counts the members that were placed in this attempt, and those that were on nodes before. So a
    running gang can replace one Pod. `remaining` counts the members that have not been tried yet.
    """
    if scheduled + remaining < minimum:  # even if all others fit, so the attempt need not try them
        return QuorumCheck.IMPOSSIBLE
    if scheduled < minimum:
        return QuorumCheck.POSSIBLE
    return QuorumCheck.MET
