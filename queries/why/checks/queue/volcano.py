"""A gang that a Queue of Volcano keeps waiting."""

import shlex
from collections.abc import Iterator
from functools import partial

from ganger.domain.findings.finding import Finding, Remedy
from ganger.domain.findings.phrase import Phrase, few_of
from ganger.domain.kube.readable_amounts import scarce_first
from ganger.domain.kube.resources import quantity_of
from ganger.domain.quota.gang_queues import GangQueues, Overrun, QueuedGang
from ganger.domain.quota.volcano import (
    CAPABILITY,
    GUARANTEES,
    OVERCOMMIT,
    PENDING,
    ROOT,
    borrowers,
    overcommit_overruns,
    share_overruns,
    uses_capacity,
    volcano_overruns,
)
from ganger.live.queues.volcano import VOLCANO_QUEUES
from ganger.queries.why.case.case import Case
from ganger.queries.why.case.scheduling_unit import Standing
from ganger.queries.why.checks.queue.gang_queues import GangQueueCheck, amount_text, queue_ref


class VolcanoQueueCheck(GangQueueCheck):
    reader = VOLCANO_QUEUES
    reads = (VOLCANO_QUEUES.queue_kind,)

    def judge(self, case: Case, tree: GangQueues, gang: QueuedGang) -> Iterator[Finding]:
        queue = queue_ref(gang.queue)
        if (state := tree.queues[gang.queue].state) != "Open":
            command = shlex.join(("vcctl", "queue", "operate", "-a", "open", "-n", gang.queue))
            yield self.unusable((queue, f" is not open: its state is {state}"), ("open ", queue), command)
        if uses_capacity(tree):
            yield from self.not_a_leaf(tree, gang)
        overruns = volcano_overruns(tree, gang)
        if not overruns and case.unit is not None and case.unit.standing is Standing.FITS:
            overruns = list(share_overruns(tree, gang))  # without room, the share only repeats that
        if not overruns and case.unit is not None and case.unit.reported.waits_for_capacity:
            overruns = sorted(overcommit_overruns(tree, gang), key=lambda each: scarce_first(each.resource))[
                :1
            ]
        yield from self.over_limit(case, tree, gang, overruns)

    def borrowed(self, case: Case) -> Iterator[Phrase]:
        """Which queues have more than their share of the scarcest resource that a gang waits for."""
        if not self.applies(case) or (found := self.gang_of(case)) is None:
            return
        tree, gang = found
        resource = min(gang.minimum, key=scarce_first, default="")
        if resource and gang.phase == PENDING and (above := list(borrowers(tree, gang, resource))):
            text = partial(amount_text, resource)
            yield few_of(
                (queue_ref(name), f" uses {text(used)} {resource} with a share of {text(share)}")
                for name, used, share in above
            )
            yield ("Volcano does not reclaim by default",)

    def limit_text(self, tree: GangQueues, gang: QueuedGang, over: Overrun) -> Phrase:
        most = f"may use {amount_text(over.resource, over.limit)} {over.resource}"
        if over.rule == OVERCOMMIT:
            return (f"{most} (the plugin overcommit), and each PodGroup that is Inqueue counts",)
        if over.rule == CAPABILITY:
            return (f"{most} (spec.capability)",)
        if over.rule == GUARANTEES:
            return (f"{most}: the rest is guaranteed to ", *_guaranteed(tree, over))
        rivals = {
            each.queue
            for each in tree.gangs.values()
            if over.resource in each.allocated or over.resource in each.pending
        }
        names = few_of((queue_ref(name),) for name in sorted(rivals - {over.queue}))
        return (f"{most}, its share by spec.weight", *((" beside ", *names) if names else ()))

    def remedies(self, case: Case, tree: GangQueues, gang: QueuedGang, over: Overrun) -> Iterator[Remedy]:
        if over.rule == CAPABILITY:
            before, after = (
                quantity_of(over.resource, each) for each in (over.limit, over.used + over.asked)
            )
            yield self.raised(over, ("spec", "capability", over.resource), before, after)
        elif over.rule == GUARANTEES:
            yield Remedy(kind="raiseQuota", phrase=("lower spec.guarantee of ", *_guaranteed(tree, over)))
        elif over.rule != OVERCOMMIT:
            yield Remedy(kind="raiseQuota", phrase=("raise spec.weight of ", queue_ref(over.queue)))


def _guaranteed(tree: GangQueues, over: Overrun) -> Phrase:
    """The siblings of the queue that have a guarantee of the resource."""
    parent = tree.queues[over.queue].parent or ROOT
    return few_of(
        (queue_ref(name),)
        for name, each in sorted(tree.queues.items())
        if name != over.queue and (each.parent or ROOT) == parent and each.guarantee.get(over.resource)
    )


CHECK = VolcanoQueueCheck()
