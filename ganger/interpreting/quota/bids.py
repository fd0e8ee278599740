"""The bid of one Workload: the flavors, counts and victims that it would get alone in a cycle.

Source: Kueue 0.17, Scheduler.getAssignments and PodSetReducer.
"""

from bisect import bisect_left
from collections.abc import Mapping
from functools import cache
from typing import NamedTuple

from msgspec import structs

from ganger.interpreting.quota.answers import Admission, FitGrade, QuotaVictim, TopologyQuestion
from ganger.interpreting.quota.draft import QuotaDraft
from ganger.interpreting.quota.flavors import FlavorChoice, FlavorSearch, ResumeIndexes, find_victims
from ganger.interpreting.quota.objects import ClusterQueue, FlavorResource, KueueWorkload
from ganger.interpreting.quota.preemption import QuotaNeed, Victims


class QuotaBid(NamedTuple):
    """The flavors and victims that a Workload would get if it were alone in a Kueue cycle.

    `grade` is FITS, PREEMPTS, NO_VICTIMS or NO. `no_topology` means that no topology domain has room.
    """

    need: QuotaNeed
    choice: FlavorChoice
    grade: FitGrade
    victims: Victims
    no_topology: bool = False

    @property
    def succeeds(self) -> bool:
        return self.grade > FitGrade.NO_VICTIMS

    def to_granted_admission(self) -> Admission:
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

    def to_waiting_admission(self, blocked_by: tuple[str, ...] = ()) -> Admission:
        return Admission(
            outcome="waits",
            cluster_queue=self.need.queue.name,
            level=self.choice.level,
            blocked_by=blocked_by,
            uncovered=self.choice.uncovered,
            no_topology=self.no_topology,
            grades=tuple(self.choice.grades),
        )


def compute_flavors_and_victims(draft: QuotaDraft, workload: KueueWorkload, queue: ClusterQueue) -> QuotaBid:
    """Return the flavors and preemption victims that Kueue would choose for a Workload with no rivals.

    Like Kueue, it retries from the next flavor if an attempt that stopped its search early fails. If all
    attempts fail, the first is returned.
    """
    search = FlavorSearch(draft, workload, queue)
    bids: list[QuotaBid] = []
    starts: list[ResumeIndexes] = []
    resume: ResumeIndexes = {}
    while resume not in starts:
        starts.append(resume)
        bids.append(_largest_successful_bid(draft, search, workload, queue, resume))
        if bids[-1].succeeds:
            return bids[-1]
        resume = bids[-1].choice.resume
    return bids[0]


def _largest_successful_bid(
    draft: QuotaDraft,
    search: FlavorSearch,
    workload: KueueWorkload,
    queue: ClusterQueue,
    resume: ResumeIndexes,
) -> QuotaBid:
    """Try to admit all Pods; failing that, bisect for the most Pods that partial admission allows."""
    slack = {one.name: max(0, one.count - (one.min_count or one.count)) for one in workload.pod_sets}
    steps = sum(slack.values())

    @cache
    def bid_with_fewer_pods(step: int) -> QuotaBid:
        counts = {one.name: one.count - slack[one.name] * step // (steps or 1) for one in workload.pod_sets}
        return _bid_for_flavors(draft, workload, queue, search.choose(counts, resume))

    if bid_with_fewer_pods(0).succeeds:
        return bid_with_fewer_pods(0)
    step = bisect_left(range(steps + 1), True, key=lambda one: bid_with_fewer_pods(one).succeeds)
    return bid_with_fewer_pods(step if step <= steps else 0)


def _bid_for_flavors(
    draft: QuotaDraft, workload: KueueWorkload, queue: ClusterQueue, choice: FlavorChoice
) -> QuotaBid:
    request = {pair: amount for pair, amount in choice.usage.items() if amount}
    need = QuotaNeed(workload, queue, request, tuple(choice.short))
    if choice.grade is FitGrade.NO:
        return QuotaBid(need, choice, FitGrade.NO, [])
    placed = _topology_flavor_by_pod_set(draft, choice.flavors)
    if placed:
        need = need._replace(
            topology=TopologyQuestion(workload=workload, flavors=placed, counts=choice.counts)
        )
    if choice.grade is FitGrade.FITS and draft.has_topology_room(need.topology):
        return QuotaBid(need, choice, FitGrade.FITS, [])
    if need.topology:
        if not draft.has_topology_room(structs.replace(need.topology, emptied=True)):
            return QuotaBid(need, choice, FitGrade.NO, [], no_topology=True)
        # Whoever uses these flavors can be in the way on the nodes, whatever the quota.
        pairs = (
            FlavorResource(flavor, name) for one in placed for name, flavor in choice.flavors[one].items()
        )
        need = need._replace(short=tuple(dict.fromkeys((*need.short, *pairs))))
    if victims := find_victims(draft, need):
        return QuotaBid(need, choice, FitGrade.PREEMPTS, victims)
    return QuotaBid(need, choice, FitGrade.NO_VICTIMS, [], no_topology=choice.grade is FitGrade.FITS)


def _topology_flavor_by_pod_set(
    draft: QuotaDraft, flavors: Mapping[str, Mapping[str, str]]
) -> dict[str, str]:
    return {
        pod_set: flavor
        for pod_set, chosen in flavors.items()
        for flavor in chosen.values()
        if draft.objects.flavors[flavor].topology
    }
