"""Joins changes into operations: what a person would call one change."""

from collections.abc import Iterable

from ganger.domain.describing.change_words import group_equal_changes
from ganger.domain.findings.changes import Change, Operation


def join_changes(changes: Iterable[Change]) -> list[Operation]:
    """Return the operations, the oldest first. Each change is in exactly one."""
    oldest_first = sorted(changes, key=lambda change: change.position)
    return [Operation(tuple(equal), equal[0].writer) for equal in group_equal_changes(oldest_first)]
