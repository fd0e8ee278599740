"""The Pods of each gang of another system that have not ended and are not terminating, of any scheduler.

A name can be used again while the Pods of an earlier run still exist. Only the present Pods speak for a gang.
"""

from collections import Counter
from collections.abc import Collection

import msgspec

from ganger.domain.observing.gangs.gang_members import maker_of
from ganger.domain.observing.journal import Journal
from ganger.domain.state.objects import TERMINAL_PHASES
from ganger.domain.workloads.kept.kept_objects import KeptPod


class PresentPod(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The fields and their order are in users' stores."""

    group: str
    priority: int
    owner: str | None = None
    owner_uid: str = ""


def present_in(group: str, pod: KeptPod) -> PresentPod | None:
    """None if `pod` has ended or is terminating."""
    if pod.status.phase in TERMINAL_PHASES or pod.metadata.deletion_timestamp:
        return None
    return PresentPod(group, pod.spec.priority or 0, *maker_of(pod))


class PresentPods:
    """Equal Pods are counted together, so that no answer takes longer for a larger gang."""

    def __init__(self, journal: Journal) -> None:
        self._pods = journal.open("presentPods", str, PresentPod)
        self.get = self._pods.get
        self._counts: dict[str, Counter[PresentPod]] = {}
        for pod in map(self._pods.__getitem__, self._pods):
            self._counts.setdefault(pod.group, Counter())[pod] += 1

    def of(self, group: str) -> Collection[PresentPod]:
        return self._counts.get(group, ())

    def put(self, key: str, pod: PresentPod | None) -> list[str]:
        """Say what a Pod is now; return the groups that have gained or lost a kind of Pod."""
        before = self._pods.get(key)
        if before == pod:
            return []
        if pod is None:
            self._pods.pop(key)
        else:
            self._pods[key] = pod
            self._counts.setdefault(pod.group, Counter())[pod] += 1
        if before is not None:
            counts = self._counts[before.group]
            counts[before] -= 1
            if not counts[before]:
                del counts[before]
            if not counts:
                del self._counts[before.group]
        is_last = before is not None and before not in self.of(before.group)
        is_first = pod is not None and self._counts[pod.group][pod] == 1
        return [each.group for each, is_news in ((before, is_last), (pod, is_first)) if each and is_news]
