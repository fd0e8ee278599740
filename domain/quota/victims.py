"""What both kinds of preemption share: who is a candidate, when it is enough, and who is spared."""

from collections.abc import Mapping
from typing import NamedTuple, TypeAlias

from ganger.domain.quota.answers import TopologyQuestion, VictimReason
from ganger.domain.quota.draft import QuotaDraft, QuotaHolder
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, Pair, QuotaNode
from ganger.domain.quota.tree import QuotaTree

Victims: TypeAlias = list[tuple[QuotaHolder, VictimReason]]


class QuotaNeed(NamedTuple):
    """What a waiting Workload asks of its queue, and the pairs of that which are `short`."""

    workload: KueueWorkload
    queue: ClusterQueue
    request: Mapping[Pair, int]
    short: tuple[Pair, ...]
    topology: TopologyQuestion | None = None

    def policy_for(self, other: QuotaNode) -> str:
        """The policy of the waiting Workload's queue towards the Workloads of `other`."""
        own = other.name == self.queue.name
        return self.queue.within_cluster_queue if own else self.queue.reclaim_within_cohort

    def is_within_quota(self, tree: QuotaTree) -> bool:
        """Whether the queue would borrow none of the short pairs, with the request counted in."""
        return not any(pair in self.short for pair, _ in tree.overdrawn(self.queue.node, self.request))

    def outranks(self, holder: QuotaHolder, policy: str) -> bool:
        """Whether `policy` lets the waiting Workload preempt `holder`."""
        if policy == "LowerOrNewerEqualPriority" and holder.priority == self.workload.priority:
            return self.workload.queued_us < holder.workload.queued_us
        return policy == "Any" or (policy != "Never" and holder.priority < self.workload.priority)


def candidates_in(draft: QuotaDraft, need: QuotaNeed, queue: QuotaNode) -> list[QuotaHolder]:
    """The holders of `queue` that use a short pair and that the policy gives up, sorted."""
    policy = need.policy_for(queue)
    if policy == "Never" or draft.is_stopped(queue):
        return []
    holders = draft.holders(queue, need.short)
    return holders if policy == "Any" else [one for one in holders if need.outranks(one, policy)]


def is_met(draft: QuotaDraft, need: QuotaNeed, victims: Victims, *, borrowing: bool = True) -> bool:
    """Whether the Workload fits. The usage of `victims` is off the tree already."""
    tree, queue = draft.tree, need.queue.node
    for pair, amount in need.request.items():
        if not borrowing and tree.used(queue, pair) + amount > tree.nominal(queue, pair):
            return False
        if amount > tree.free(queue, pair):
            return False
    return draft.has_room(need.topology, (holder for holder, _ in victims))


def spare(draft: QuotaDraft, need: QuotaNeed, victims: Victims, *, borrowing: bool = True) -> None:
    """Put back each victim that is not needed, from the last but one to the first."""
    for at in range(len(victims) - 2, -1, -1):
        holder, _ = victim = victims.pop(at)
        draft.tree.use(holder.queue, holder.usage)
        if not is_met(draft, need, victims, borrowing=borrowing):
            draft.tree.use(holder.queue, holder.usage, -1)
            victims.insert(at, victim)


def restore(draft: QuotaDraft, victims: Victims) -> None:
    """End a trial: count the usage of `victims` again."""
    for holder, _ in victims:
        draft.tree.use(holder.queue, holder.usage)
