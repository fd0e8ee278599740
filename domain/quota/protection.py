"""Why a Workload finds no victims: for each holder of what is short, the rule that protects it."""

from ganger.domain.quota.answers import Protected, ProtectionRule
from ganger.domain.quota.draft import QuotaDraft, QuotaHolder
from ganger.domain.quota.preemption import debtors, yields_to_borrower
from ganger.domain.quota.victims import QuotaNeed


def protected(draft: QuotaDraft, need: QuotaNeed) -> tuple[Protected, ...]:
    """The holders of the short pairs in the whole tree, by queue and rule; the own queue comes first."""
    tree, own = draft.tree, need.queue.node
    by_right = {debtor.branch[0]: debtor.by_right for debtor in debtors(tree, need)}
    fair = draft.objects.fair_sharing
    within_quota = need.is_within_quota(tree)

    def rule(holder: QuotaHolder) -> ProtectionRule:
        policy = need.policy_for(holder.queue)
        if holder.queue != own and holder.queue not in by_right:
            return "withinQuota"
        if policy == "Never":
            return "withinClusterQueue" if holder.queue == own else "reclaimWithinCohort"
        if draft.is_stopped(holder.queue):
            return "stopped"
        if not need.outranks(holder, policy):
            return "priority"
        if holder.queue == own:
            return "notEnough"
        if fair:
            return "notEnough" if within_quota else "fairShare"
        return "notEnough" if by_right[holder.queue] or yields_to_borrower(need, holder) else "mustBorrow"

    found: dict[tuple[ProtectionRule, str], list[str]] = {}
    for queue in sorted(tree.queues(tree.path(own)[-1]), key=lambda one: (one != own, one)):
        for holder in draft.holders(queue, need.short):
            found.setdefault((rule(holder), queue.name), []).append(holder.key)
    return tuple(Protected(why, name, tuple(sorted(keys))) for (why, name), keys in found.items())
