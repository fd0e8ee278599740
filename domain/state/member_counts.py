"""The ways to count the members of a PodGroup. `Tree` adds each of them up for a tree of groups."""

from collections import Counter
from collections.abc import Container, Mapping
from functools import cached_property

from ganger.domain.objects import POD_GROUP, Members, Pod
from ganger.domain.state.gpu.policy_state import GpuPolicyState

_NO_MEMBERS = Members()


class MemberCounts:
    """Each method counts the members of the PodGroup with the key `leaf`. Use it before the State changes."""

    def __init__(
        self,
        pods: Mapping[str, Pod],
        members: Mapping[str, Members],
        gpu: GpuPolicyState,
        absent_nodes: Container[str | None],
    ) -> None:
        self._pods, self._members, self._gpu = pods, members, gpu
        self._absent_nodes = absent_nodes

    def created(self, leaf: str) -> int:
        """The Pods that wait or are on nodes. With fewer than its minimum, a gang is not tried."""
        return self._members.get(leaf, _NO_MEMBERS).created_count

    def placed(self, leaf: str) -> int:
        """The Pods that use a node, also assumed and terminating ones. kube-scheduler goes by this."""
        return len(self._members.get(leaf, _NO_MEMBERS).bound)

    def lasting(self, leaf: str) -> int:
        """The `placed` Pods that are not terminating or on a deleted node. The policy `gpu` goes by this."""
        return len(self._lasting_keys(leaf))

    def lasting_or_pending(self, leaf: str) -> int:
        """The `lasting` Pods, and the pending Pods that are not terminating: the most that could run."""
        members = self._members.get(leaf, _NO_MEMBERS)
        return self.lasting(leaf) + len(members.pending) - members.terminating

    def bound(self, leaf: str) -> int:
        """The `placed` Pods whose binding is written."""
        return sum(self._pods[key].assumed is None for key in self._members.get(leaf, _NO_MEMBERS).bound)

    def staying(self, leaf: str) -> int:
        """The `bound` Pods that are not terminating."""
        placed = map(self._pods.__getitem__, self._members.get(leaf, _NO_MEMBERS).bound)
        return sum(pod.assumed is None and pod.deletion is None for pod in placed)

    def placed_with_followers(self, leaf: str) -> int:
        """The `placed` Pods, and the workers that are created once a placed leader has its node."""
        placed = self._members.get(leaf, _NO_MEMBERS).bound
        return len(placed) + self._followers_of(leaf, placed)

    def lasting_with_followers(self, leaf: str) -> int:
        """The `lasting` Pods, and the workers that are created once a lasting leader has its node."""
        lasting = self._lasting_keys(leaf)
        return len(lasting) + self._followers_of(leaf, lasting)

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

    def _lasting_keys(self, leaf: str) -> set[str]:
        placed = map(self._pods.__getitem__, self._members.get(leaf, _NO_MEMBERS).bound)
        return {pod.key for pod in placed if pod.deletion is None and pod.node not in self._absent_nodes}

    def _followers_of(self, leaf: str, leaders: Container[str]) -> int:
        lacks = self._gpu.vacancies.get(f"{POD_GROUP}/{leaf}")
        expected = () if lacks is None else lacks.expected
        return sum(each.node is None and each.pod in leaders for each in expected)

    @cached_property
    def _succeeded(self) -> Counter[str | None]:
        counts = Counter(pod.group for pod in self._pods.values() if pod.phase == "Succeeded")
        for leaf, count in (each for lacks in self._gpu.vacancies.values() for each in lacks.succeeded):
            counts[leaf] = max(counts[leaf], count)
        return counts
