"""A gang that a Queue of KAI keeps waiting."""

from collections.abc import Iterator

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.phrase import Phrase
from ganger.domain.quota.gang_queues import GangQueues, Overrun, QueuedGang
from ganger.domain.quota.kai import NOT_PREEMPTIBLE_FROM, QUOTA, kai_overruns
from ganger.domain.workloads.queues.kai import KAI_QUEUES, NO_QUEUE, NODE_POOL
from ganger.why.case.case import Case
from ganger.why.case.scheduling_unit import Standing
from ganger.why.checks.queue.gang_queues import GangQueueCheck, amount_text, queue_ref
from ganger.why.checks.queue.kai_reclaim import Reclaim


class KaiQueueCheck(GangQueueCheck):
    codes = (*GangQueueCheck.codes, Code.QUEUE_NO_RECLAIM)
    reader = KAI_QUEUES
    reads = (KAI_QUEUES.queue_kind,)

    def judge(self, case: Case, tree: GangQueues, gang: QueuedGang) -> Iterator[Finding]:
        refusal = case.unit and case.unit.reported.last_refusal
        if refusal and NO_QUEUE in refusal.words.reason:  # without shards, the label means nothing
            yield from self._in_other_pool(tree, gang)
        yield from self.not_a_leaf(tree, gang)
        if overruns := kai_overruns(tree, gang):
            yield from self.over_limit(case, tree, gang, overruns)
        elif case.unit and case.unit.standing is Standing.REFUSED and not tree.children(gang.queue):
            yield from Reclaim(case, tree, gang).findings()

    def _in_other_pool(self, tree: GangQueues, gang: QueuedGang) -> Iterator[Finding]:
        other = next((each for each in tree.chain(gang.queue) if each.pool != gang.pool), None)
        if other is not None:
            has = f" has {_label(other.pool)}, and the PodGroup has {_label(gang.pool)}"
            why = (queue_ref(other.name), f"{has}; a shard of KAI sees only the queues of its own pool")
            if other.name == gang.queue:
                yield self.unusable(why, (f"submit it again, with {_label(other.pool)} on its Pods",))
            else:
                yield self.unusable(
                    why, ("put ", queue_ref(other.name), " in the pool of the queues below it")
                )

    def limit_text(self, tree: GangQueues, gang: QueuedGang, over: Overrun) -> Phrase:
        only = " for jobs that are not preemptible, like this one" if over.rule == QUOTA else ""
        most = f"{amount_text(over.resource, over.limit)} {over.resource}"
        return (f"may use {most} (spec.resources.{over.resource}.{over.rule}){only}",)

    def remedies(self, case: Case, tree: GangQueues, gang: QueuedGang, over: Overrun) -> Iterator[Remedy]:
        reclaim = Reclaim(case, tree, gang)
        alike = (each for each in kai_overruns(tree, gang) if each.rule == over.rule)
        yield reclaim.raising(over.rule, [(o.queue, o.resource, o.used + o.asked) for o in alike])
        yield from reclaim.smaller()
        if over.rule == QUOTA:
            how = f"set preemptibility, or leave it out and use a priority below {NOT_PREEMPTIBLE_FROM}"
            yield Remedy(kind="makePreemptible", phrase=(f"make it preemptible: {how}",))


def _label(pool: str) -> str:
    return f"the label {NODE_POOL}={pool}" if pool else f"no label {NODE_POOL}"
