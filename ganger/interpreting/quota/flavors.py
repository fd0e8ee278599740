"""The choice of flavors. Source: Kueue 0.17, pkg/scheduler/flavorassigner.

Pod sets choose in their order, one flavor for each resource group, and no choice is revised.

Each resource of a flavor gets a grade (`FitGrade`) and a level. The grade says whether the request fits now,
after preemption, or not at all. The level is the height of the cohort from which the queue would borrow, and
0 if it need not borrow. A flavor is as good as its worst resource. The flavors are tried in the queue's
order, until one is good enough for `flavorFungibility`. If none is, the best flavor is taken.

The search changes no usage. Instead, a pod set is graded by the sum of its request and of what the earlier
pod sets have taken from that flavor. Victims are sought for one resource at a time, and only to find the
grade. `bids.py` seeks the real victims afterwards, for the whole request.

For example, a queue lists `h100` before `a100`, and Workloads that may be preempted use all of `h100`. By
default, the search goes on and chooses the idle `a100`. With `whenCanPreempt: MayStopSearch`, it stops at
`h100`, and the Workload preempts.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from msgspec import structs

from ganger.domain.kube.node_selectors import selects_labels
from ganger.domain.kube.taints import untolerated_among
from ganger.interpreting.quota.answers import FitGrade, FlavorGrade, ResourceGrade
from ganger.interpreting.quota.draft import QuotaDraft
from ganger.interpreting.quota.fair_preemption import fair_sharing_victims
from ganger.interpreting.quota.objects import (
    ClusterQueue,
    FlavorResource,
    KueuePodSet,
    KueueWorkload,
    ResourceFlavor,
)
from ganger.interpreting.quota.preemption import QuotaNeed, Victims, victims_without_fair_sharing

ResumeIndexes = dict[tuple[str, int], int]
"""For a pod set and the index of a resource group: the index of the flavor at which the search begins."""


@dataclass
class FlavorChoice:
    """The flavors chosen for a Workload. `grade` is the worst fit among them; NO if one is missing."""

    counts: Mapping[str, int]
    grade: FitGrade = FitGrade.FITS
    level: int = 0
    flavors: dict[str, dict[str, str]] = field(default_factory=dict)
    usage: dict[FlavorResource, int] = field(default_factory=dict)
    short: list[FlavorResource] = field(default_factory=list)
    grades: list[FlavorGrade] = field(default_factory=list)
    uncovered: tuple[str, ...] = ()
    resume: ResumeIndexes = field(default_factory=dict)


def find_victims(draft: QuotaDraft, need: QuotaNeed) -> Victims:
    """Return the Workloads that Kueue would preempt for a quota request, without changing any usage."""
    return (fair_sharing_victims if draft.objects.fair_sharing else victims_without_fair_sharing)(draft, need)


class FlavorSearch:
    """Chooses ResourceFlavors for one Workload as Kueue does, given the current quota usage."""

    def __init__(self, draft: QuotaDraft, workload: KueueWorkload, queue: ClusterQueue) -> None:
        self._draft, self._workload, self._queue = draft, workload, queue
        self._covered = {resource for group in queue.groups for resource in group.resources}
        self._graded: dict[tuple[FlavorResource, int], ResourceGrade] = {}

    def choose(self, counts: Mapping[str, int], resume: ResumeIndexes) -> FlavorChoice:
        """Choose flavors for each pod set at the given Pod counts, stopping at the first that gets none."""
        choice = FlavorChoice(counts)
        for pod_set in self._workload.pod_sets:
            self._assign_flavors_to_pod_set(choice, pod_set, resume)
            if choice.grade is FitGrade.NO:
                break
        return choice

    def _pod_set_requests(self, pod_set: KueuePodSet, count: int) -> dict[str, int]:
        requests = {name: amount * count for name, amount in pod_set.requests.items()}
        if "pods" in self._covered:
            requests["pods"] = count
        return requests

    def _assign_flavors_to_pod_set(
        self, choice: FlavorChoice, pod_set: KueuePodSet, resume: ResumeIndexes
    ) -> None:
        requests = self._pod_set_requests(pod_set, choice.counts[pod_set.name])
        choice.uncovered = tuple(
            sorted(name for name, n in requests.items() if n and name not in self._covered)
        )
        if choice.uncovered:
            choice.grade = FitGrade.NO
            return
        flavors = choice.flavors[pod_set.name] = {}
        further: ResumeIndexes = {}
        for index, group in enumerate(self._queue.groups):
            wanted = {
                name: requests[name]
                for name in sorted(group.resources)
                if name in requests and name not in flavors
            }
            if not wanted:
                continue
            start = resume.get((pod_set.name, index), 0)
            tried, best = self._try_flavors(pod_set, group.flavors[start:], wanted, choice.usage)
            choice.grades += [structs.replace(one, chosen=True) if one is best else one for one in tried]
            if best is None:
                choice.grade = FitGrade.NO
                continue
            # The search has stopped early. If the bid fails, the next search begins at the next flavor.
            if start + len(tried) < len(group.flavors):
                further[pod_set.name, index] = start + len(tried)
            choice.grade = min(choice.grade, best.grade)
            for one in best.resources:
                flavors[one.pair.resource] = one.pair.flavor
                choice.usage[one.pair] = one.request
                choice.level = max(choice.level, one.level)
                if one.grade is not FitGrade.FITS:
                    choice.short.append(one.pair)
        if choice.grade is not FitGrade.NO:
            choice.resume |= further

    def _try_flavors(
        self,
        pod_set: KueuePodSet,
        flavors: Sequence[str],
        requests: Mapping[str, int],
        taken: Mapping[FlavorResource, int],
    ) -> tuple[list[FlavorGrade], FlavorGrade | None]:
        """Grade flavors in order, as `flavorFungibility` says; return the grades and the best, or None."""
        tried = []
        for name in flavors:
            grade = self._find_flavor_mismatch(pod_set, self._draft.objects.flavors[name], requests)
            if grade is None:
                pairs = [FlavorResource(name, resource) for resource in requests]
                resources = tuple(
                    self._grade_resource_fit(one, requests[one.resource] + taken.get(one, 0)) for one in pairs
                )
                worst = min(resources, key=self._preference_key)
                grade = FlavorGrade(
                    pod_set=pod_set.name,
                    flavor=name,
                    grade=worst.grade,
                    level=worst.level,
                    resources=resources,
                )
            tried.append(grade)
            if self._stops_search_at_flavor(grade):
                return tried, grade
        return tried, max(
            (one for one in tried if one.grade is not FitGrade.NO), key=self._preference_key, default=None
        )

    def _stops_search_at_flavor(self, flavor: FlavorGrade) -> bool:
        return (
            flavor.grade > FitGrade.NO_VICTIMS
            and (flavor.grade is FitGrade.FITS or self._queue.when_can_preempt == "MayStopSearch")
            and (flavor.level == 0 or self._queue.when_can_borrow == "MayStopSearch")
        )

    def _preference_key(self, one: FlavorGrade | ResourceGrade) -> tuple[bool, int, int]:
        if self._queue.preference == "PreemptionOverBorrowing":
            return one.grade is not FitGrade.NO, -one.level, one.grade
        return one.grade is not FitGrade.NO, one.grade, -one.level

    def _find_flavor_mismatch(
        self, pod_set: KueuePodSet, flavor: ResourceFlavor, asked: Mapping[str, int]
    ) -> FlavorGrade | None:
        out = FlavorGrade(pod_set=pod_set.name, flavor=flavor.name, grade=FitGrade.NO)
        if self._has_topology_mismatch(pod_set, flavor, asked):
            return structs.replace(out, out="topology")
        for taint in untolerated_among(flavor.node_taints, pod_set.tolerations + flavor.tolerations):
            if taint.effect != "PreferNoSchedule":
                return structs.replace(out, out="taint", taint=taint)
        labels = flavor.node_labels
        if any(labels.get(key, value) != value for key, value in pod_set.node_selector.items()):
            return structs.replace(out, out="nodeSelector")
        # A flavor says nothing about the labels that it lacks, so requirements on them are dropped.
        terms = [tuple(one for one in term.labels if one.key in labels) for term in pod_set.affinity]
        if terms and not any(selects_labels(term, labels) for term in terms):
            return structs.replace(out, out="nodeAffinity")
        return None

    def _has_topology_mismatch(
        self, pod_set: KueuePodSet, flavor: ResourceFlavor, asked: Mapping[str, int]
    ) -> bool:
        if pod_set.wants_topology or pod_set.required_topology:
            return not flavor.topology and any(name in pod_set.requests for name in asked)
        # A queue whose flavors all have a topology places each pod set by it, asked or not.
        known = self._draft.objects.flavors
        return bool(flavor.topology) and not all(
            known[name].topology for group in self._queue.groups for name in group.flavors
        )

    def _grade_resource_fit(self, pair: FlavorResource, request: int) -> ResourceGrade:
        if (pair, request) not in self._graded:
            tree, node = self._draft.tree, self._queue.node
            free, most = tree.free(node, pair), tree.potential_available(node, pair)
            grade, level = (
                (FitGrade.NO, 0) if request > most else self._grade_and_borrow_level(pair, request, free)
            )
            limit = None if request <= free else tree.tightest_limit(node, pair, idle=request > most)
            self._graded[pair, request] = ResourceGrade(
                pair=pair, grade=grade, request=request, free=free, most=most, level=level, limit=limit
            )
        return self._graded[pair, request]

    def _grade_and_borrow_level(self, pair: FlavorResource, request: int, free: int) -> tuple[FitGrade, int]:
        draft, tree, queue = self._draft, self._draft.tree, self._queue
        level, below_root = tree.borrowing_level(queue.node, pair, request)
        if request <= free:
            return FitGrade.FITS, level
        preempts_to_borrow = queue.borrow_within_cohort != "Never" or (
            draft.objects.fair_sharing and queue.reclaim_within_cohort != "Never"
        )
        # Victims are sought only for a request that the queue or a cohort below the root could serve, or if
        # the queue may preempt in order to borrow.
        if not (request <= tree.nominal_quota(queue.node, pair) or below_root or preempts_to_borrow):
            return FitGrade.NO, level
        victims = find_victims(draft, QuotaNeed(self._workload, queue, {pair: request}, (pair,)))
        if not victims:
            return FitGrade.NO_VICTIMS, level
        with tree.without_usage_of([holder.workload for holder, _ in victims]):
            level, _ = tree.borrowing_level(queue.node, pair, request)
        return FitGrade.PREEMPTS if any(
            holder.queue == queue.node for holder, _ in victims
        ) else FitGrade.RECLAIMS, level
