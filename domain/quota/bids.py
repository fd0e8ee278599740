"""What one Workload would get if it were alone in a cycle: flavors, counts and victims.

Source: Kueue 0.17, Scheduler.getAssignments and PodSetReducer.
"""

from bisect import bisect_left
from collections.abc import Mapping
from functools import cache
from typing import NamedTuple

from msgspec import structs

from ganger.domain.quota.answers import Admission, Grade, QuotaVictim, TopologyQuestion
from ganger.domain.quota.draft import QuotaDraft
from ganger.domain.quota.flavors import FlavorChoice, FlavorSearch, Resume, find_victims
from ganger.domain.quota.objects import ClusterQueue, KueueWorkload, Pair
from ganger.domain.quota.preemption import QuotaNeed, Victims


class QuotaBid(NamedTuple):
    """`grade` is FITS, PREEMPTS, NO_VICTIMS or NO. `no_topology`: the nodes are why it does not fit."""

    need: QuotaNeed
    choice: FlavorChoice
    grade: Grade
    victims: Victims
    no_topology: bool = False

    @property
    def succeeds(self) -> bool:
        return self.grade > Grade.NO_VICTIMS

    def granted(self) -> Admission:
        """The answer for a bid that gets its way."""
        choice, queue = self.choice, self.need.queue
        used = {pair.flavor for pair in choice.usage}
        return Admission(
            outcome="preempts" if self.victims else "admitted",
            cluster_queue=queue.name,
            flavors=choice.flavors,
            counts=choice.counts,
            usage=choice.usage,
            level=choice.level,
            victims=tuple(QuotaVictim(one.key, one.queue.name, reason) for one, reason in self.victims),
            checks=tuple(
                name for name, on in sorted(queue.checks.items()) if not on or used.intersection(on)
            ),
            grades=tuple(choice.grades),
        )

    def waits(self, blocked_by: tuple[str, ...] = ()) -> Admission:
        """The answer for a bid that does not get its way."""
        return Admission(
            outcome="waits",
            cluster_queue=self.need.queue.name,
            level=self.choice.level,
            blocked_by=blocked_by,
            uncovered=self.choice.uncovered,
            no_topology=self.no_topology,
            grades=tuple(self.choice.grades),
        )


def bid_of(draft: QuotaDraft, workload: KueueWorkload, queue: ClusterQueue) -> QuotaBid:
    """The first bid that succeeds, or else the very first.

    If an attempt fails whose search had stopped early, Kueue at once makes another from the next flavor on.
    """
    search = FlavorSearch(draft, workload, queue)
    bids: list[QuotaBid] = []
    starts: list[Resume] = []
    resume: Resume = {}
    while resume not in starts:
        starts.append(resume)
        bids.append(_attempt(draft, search, workload, queue, resume))
        if bids[-1].succeeds:
            return bids[-1]
        resume = bids[-1].choice.resume
    return bids[0]


def _attempt(
    draft: QuotaDraft, search: FlavorSearch, workload: KueueWorkload, queue: ClusterQueue, resume: Resume
) -> QuotaBid:
    """The bid for all Pods, or else for the most that halving finds: partial admission."""
    slack = {one.name: max(0, one.count - (one.min_count or one.count)) for one in workload.pod_sets}
    steps = sum(slack.values())

    @cache
    def with_fewer(step: int) -> QuotaBid:
        counts = {one.name: one.count - slack[one.name] * step // (steps or 1) for one in workload.pod_sets}
        return _judge(draft, workload, queue, search.choose(counts, resume))

    if with_fewer(0).succeeds:
        return with_fewer(0)
    step = bisect_left(range(steps + 1), True, key=lambda one: with_fewer(one).succeeds)
    return with_fewer(step if step <= steps else 0)


def _judge(draft: QuotaDraft, workload: KueueWorkload, queue: ClusterQueue, choice: FlavorChoice) -> QuotaBid:
    request = {pair: amount for pair, amount in choice.usage.items() if amount}
    need = QuotaNeed(workload, queue, request, tuple(choice.short))
    if choice.grade is Grade.NO:
        return QuotaBid(need, choice, Grade.NO, [])
    placed = _by_topology(draft, choice.flavors)
    if placed:
        need = need._replace(
            topology=TopologyQuestion(workload=workload, flavors=placed, counts=choice.counts)
        )
    if choice.grade is Grade.FITS and draft.has_room(need.topology):
        return QuotaBid(need, choice, Grade.FITS, [])
    if need.topology:
        if not draft.has_room(structs.replace(need.topology, emptied=True)):
            return QuotaBid(need, choice, Grade.NO, [], no_topology=True)
        # Whoever uses these flavors can be in the way on the nodes, whatever the quota.
        pairs = (Pair(flavor, name) for one in placed for name, flavor in choice.flavors[one].items())
        need = need._replace(short=tuple(dict.fromkeys((*need.short, *pairs))))
    if victims := find_victims(draft, need):
        return QuotaBid(need, choice, Grade.PREEMPTS, victims)
    return QuotaBid(need, choice, Grade.NO_VICTIMS, [], no_topology=choice.grade is Grade.FITS)


def _by_topology(draft: QuotaDraft, flavors: Mapping[str, Mapping[str, str]]) -> dict[str, str]:
    """For each pod set that has a flavor with a topology, that flavor."""
    return {
        pod_set: flavor
        for pod_set, chosen in flavors.items()
        for flavor in chosen.values()
        if draft.objects.flavors[flavor].topology
    }
