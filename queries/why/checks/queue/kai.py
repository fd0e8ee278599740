"""A gang that a Queue of KAI holds."""

from collections.abc import Iterator

from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.phrase import Phrase
from ganger.domain.quota.gang_queues import GangQueues, Overrun, QueuedGang
from ganger.domain.quota.kai import GPU, NOT_PREEMPTIBLE_FROM, QUOTA, kai_overruns
from ganger.live.queues.kai import KAI_QUEUES, UNITS
from ganger.queries.why.case.case import Case
from ganger.queries.why.checks.queue.gang_queues import GangQueueCheck, amount_text


class KaiQueueCheck(GangQueueCheck):
    reader = KAI_QUEUES
    reads = (KAI_QUEUES.queue_kind,)

    def judge(self, case: Case, tree: GangQueues, gang: QueuedGang) -> Iterator[Finding]:
        yield from self.not_a_leaf(tree, gang)
        yield from self.over_limit(tree, gang, kai_overruns(tree, gang))

    def limit_text(self, tree: GangQueues, gang: QueuedGang, over: Overrun) -> Phrase:
        only = " for jobs that are not preemptible, like this one" if over.rule == QUOTA else ""
        most = f"{amount_text(over.resource, over.limit)} {over.resource}"
        return (f"may use {most} (spec.resources.{over.resource}.{over.rule}){only}",)

    def remedies(self, tree: GangQueues, gang: QueuedGang, over: Overrun) -> Iterator[Remedy]:
        before, after = (_in_spec(over.resource, each) for each in (over.limit, over.used + over.asked))
        yield self.raised(over, ("spec", "resources", over.resource, over.rule), before, after)
        if over.rule == QUOTA:
            how = f"set preemptibility, or leave it out and use a priority below {NOT_PREEMPTIBLE_FROM}"
            yield Remedy(kind="makePreemptible", phrase=(f"make it preemptible: {how}",))


def _in_spec(resource: str, amount: int) -> float:
    unit = UNITS[resource]
    return amount / unit if resource == GPU and amount % unit else -(-amount // unit)


CHECK = KaiQueueCheck()
