"""Gangs that have fewer members than their minimum because of a change, or since some have succeeded."""

from collections.abc import Iterator

from ganger.advising.scheduler_verdicts import gang_system_adapter
from ganger.domain.events.envelope import USER
from ganger.domain.objects import COMPOSITE, POD_GROUP, Group
from ganger.domain.state.member_counts import MemberCounts
from ganger.domain.state.state import State
from ganger.trial.admitted_gangs import policy_update_event
from ganger.whatif.forking.forks import Fork
from ganger.whatif.forking.outcomes import WhatIfPart


class BelowMinimum(WhatIfPart, frozen=True, kw_only=True):
    """A gang with too few members.

    A Pod counts if it runs, waits or has succeeded. A child group counts if it has its own minimum.
    """

    group: str
    minimum: int
    """Its `minCount`, or the `minGroupCount` of a composite."""
    members: int
    """How many members it has without the change."""
    left: int
    """How many of these members it has with the change."""


def gangs_dropped_below_minimum(without: State, changed: State) -> Iterator[BelowMinimum]:
    """Yield the gangs that have their minimum of members before the change but not after, by name."""
    before, after = without.member_counts(), changed.member_counts()
    for kind in (COMPOSITE, POD_GROUP):
        for key, group in sorted(changed.groups_of_kind(kind).items()):
            same = without.groups_of_kind(kind).get(key)
            if group.policy != "gang" or same is None:
                continue
            members, left = _count_members(without, before, same), _count_members(changed, after, group)
            if left < group.min_count <= members:
                yield BelowMinimum(group=group.subject, minimum=group.min_count, members=members, left=left)


def _count_members(state: State, counts: MemberCounts, group: Group) -> int:
    return state.forest.tree(group).count_toward_minimum(
        lambda leaf: counts.created(leaf) + counts.succeeded(leaf)
    )


def count_succeeded_members(fork: Fork) -> None:
    """Let the rest of a gang start without its succeeded members, if no scheduler enforces its minimum."""
    state = fork.state
    if not state.is_observe_only:
        return
    counts = state.member_counts()
    updates = []
    for key, group in sorted(state.groups.items()):
        created = counts.created(key)
        if not (
            state.members_of(key).pending and created < group.min_count <= created + counts.succeeded(key)
        ):
            continue
        system = gang_system_adapter(fork.cluster, group)
        if system is not None and not system.schedules:
            policy = {"gang": {"minCount": created}}
            updates.append(policy_update_event(group, fork.cluster.manifest_at(group.manifest), policy))
    if updates:
        fork.cluster.append(updates, actor=USER)
