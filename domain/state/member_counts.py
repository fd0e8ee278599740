"""The ways to count the members of a PodGroup. `Tree` adds each of them up for a tree of groups."""

from collections import Counter
from collections.abc import Mapping
from functools import cached_property

from ganger.domain.objects import POD_GROUP, Members, Pod
from ganger.domain.state.gpu.policy_state import GpuPolicyState

_NO_MEMBERS = Members()


class MemberCounts:
    """Each method counts the members of the PodGroup with the key `leaf`. Use it before the State changes."""

    def __init__(self, pods: Mapping[str, Pod], members: Mapping[str, Members], gpu: GpuPolicyState) -> None:
        self._pods, self._members, self._gpu = pods, members, gpu

    def created(self, leaf: str) -> int:
        """The Pods that wait or are on nodes. With fewer than its minimum, a gang is not tried."""
        return self._members.get(leaf, _NO_MEMBERS).created_count

    def placed(self, leaf: str) -> int:
        """The Pods that use a node, also assumed and terminating ones. The scheduler goes by this."""
        return len(self._members.get(leaf, _NO_MEMBERS).bound)

    def bound(self, leaf: str) -> int:
        """The `placed` Pods whose binding is written."""
        return sum(self._pods[key].assumed is None for key in self._members.get(leaf, _NO_MEMBERS).bound)

    def placed_with_followers(self, leaf: str) -> int:
        """The `placed` Pods, and the workers that are created once a placed leader has its node."""
        placed, lacks = (
            self._members.get(leaf, _NO_MEMBERS).bound,
            self._gpu.vacancies.get(f"{POD_GROUP}/{leaf}"),
        )
        expected = () if lacks is None else lacks.expected
        return len(placed) + sum(each.node is None and each.pod in placed for each in expected)

    def working(self, leaf: str) -> int:
        """The `placed` Pods, except those that the policy `gpu` has found stuck in Terminating."""
        placed = self._members.get(leaf, _NO_MEMBERS).bound
        return len(placed) - sum(key in placed for key in self._gpu.setbacks.stuck)

    def succeeded(self, leaf: str) -> int:
        """The Pods that have done their part. The policy `gpu` also knows those that were deleted since."""
        return self._succeeded[leaf]

    def working_or_succeeded(self, leaf: str) -> int:
        """With fewer than its minimum, a gang that has started is broken."""
        return self.working(leaf) + self.succeeded(leaf)

    @cached_property
    def _succeeded(self) -> Counter[str | None]:
        counts = Counter(pod.group for pod in self._pods.values() if pod.phase == "Succeeded")
        for leaf, count in (each for lacks in self._gpu.vacancies.values() for each in lacks.succeeded):
            counts[leaf] = max(counts[leaf], count)
        return counts
