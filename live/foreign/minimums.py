"""The minimum of a gang of another system, where it follows from its Pods.

A gang without an object needs what its pending Pods say, so that a name can be used again while old Pods
exist. A member that has succeeded counts if a pending one has the same owner: a Job with more completions
than its parallelism never has all of its Pods at once.
"""

from collections import Counter

import msgspec

from ganger.live.journal import Journal


class GangMember(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A Pod of `group` that is pending or has `succeeded`. `minimum` is what it says; None if unreadable."""

    group: str
    owner: str | None
    succeeded: bool
    minimum: int | None = None
    counts_ended: bool = False
    """Whether its scheduler counts the members that have succeeded."""


class Minimums:
    """Equal members are counted together, so that no answer takes longer for a larger gang."""

    def __init__(self, journal: Journal) -> None:
        self._members = journal.open("gangMembers", str, GangMember)
        self._counts: dict[str, Counter[GangMember]] = {}
        for pod in self._members:
            member = self._members[pod]
            self._counts.setdefault(member.group, Counter())[member] += 1

    def put(self, pod: str, member: GangMember | None) -> list[str]:
        """Say what `pod` is now; return the groups with pending Pods whose minimum may have changed."""
        before = self._members.get(pod)
        if before == member:
            return []
        changed = []
        if before is not None:
            self._members.pop(pod)
            counts = self._counts[before.group]
            counts -= Counter([before])
            if before.succeeded or before not in counts:
                changed.append(before.group)
            if not counts:
                del self._counts[before.group]
        if member is not None:
            self._members[pod] = member
            counts = self._counts.setdefault(member.group, Counter())
            if member.succeeded or member not in counts:
                changed.append(member.group)
            counts[member] += 1
        return [group for group in dict.fromkeys(changed) if self._pending(group)]

    def move(self, pod: str, group: str | None) -> list[str]:
        """`put` for a Pod of which only the group has changed."""
        before = self._members.get(pod)
        if before is None or group is None:
            return self.put(pod, None)
        return self.put(pod, msgspec.structs.replace(before, group=group))

    def of(self, group: str, declared: int, *, has_object: bool) -> int | None:
        """How many Pods of `group` must be pending or bound; None if a minimum is unreadable."""
        pending = self._pending(group)
        if pending and not has_object:
            if any(each.minimum is None for each in pending):
                return None
            declared = max(each.minimum or 1 for each in pending)
        owners = {each.owner for each in pending if each.counts_ended and each.owner}
        counts = self._counts.get(group) or Counter[GangMember]()
        ended = sum(number for each, number in counts.items() if each.succeeded and each.owner in owners)
        return max(declared - ended, 1)

    def _pending(self, group: str) -> list[GangMember]:
        return [each for each in self._counts.get(group, ()) if not each.succeeded]
