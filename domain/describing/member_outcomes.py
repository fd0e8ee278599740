"""What happened to the members of a group in a refused attempt."""

from ganger.domain.log.events import GroupAttempted, GroupFinding


def shape_outcomes(findings: GroupAttempted, pod: str) -> str:
    """What happened to the member with the key `pod` in a refused attempt of its group."""
    for group in findings.groups:
        fitted, untried = given_up(group)
        if pod in fitted:
            return "it fits, but its group was not scheduled"
        if pod in untried:
            return "it was not tried: its group could no longer reach its minimum"
        if pod in group.untried and group.placed:
            return "its group fits, but the parent group was not scheduled"
    return "it does not fit on any node"


def given_up(group: GroupFinding) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """The members of a refused `group` that fit, and those that were not tried, by key.

    Both are empty if a group above was refused and only some of the members fit: the log does not say which.
    If none remained, all were tried.
    """
    if group.fitted or not group.placed:
        return group.fitted, group.untried if group.remaining else ()
    return (group.untried, ()) if group.placed == len(group.untried) else ((), ())
