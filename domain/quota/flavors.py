"""The choice of flavors. Source: Kueue 0.17, pkg/scheduler/flavorassigner.

Pod sets choose in their order, one flavor for each resource group, and no choice is revised.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias

from msgspec import structs

from ganger.domain.kube.node_selectors import selects
from ganger.domain.kube.taints import tolerated
from ganger.domain.quota.answers import FlavorGrade, Grade, ResourceGrade
from ganger.domain.quota.draft import QuotaDraft
from ganger.domain.quota.fair_preemption import fair_victims
from ganger.domain.quota.objects import ClusterQueue, KueuePodSet, KueueWorkload, Pair, ResourceFlavor
from ganger.domain.quota.preemption import QuotaNeed, Victims, classical_victims

Resume: TypeAlias = dict[tuple[str, int], int]
"""For a pod set and the index of a resource group: the index of the flavor at which the search begins."""


@dataclass
class FlavorChoice:
    """The outcome of one search. `grade` is that of the worst flavor chosen, NO if one could not be."""

    counts: Mapping[str, int]
    grade: Grade = Grade.FITS
    level: int = 0
    flavors: dict[str, dict[str, str]] = field(default_factory=dict)
    usage: dict[Pair, int] = field(default_factory=dict)
    short: list[Pair] = field(default_factory=list)
    grades: list[FlavorGrade] = field(default_factory=list)
    uncovered: tuple[str, ...] = ()
    resume: Resume = field(default_factory=dict)


def find_victims(draft: QuotaDraft, need: QuotaNeed) -> Victims:
    """Whom the Workload would preempt. The draft stays as it is."""
    return (fair_victims if draft.objects.fair_sharing else classical_victims)(draft, need)


class FlavorSearch:
    """Chooses flavors for one Workload, at the usage that the draft has."""

    def __init__(self, draft: QuotaDraft, workload: KueueWorkload, queue: ClusterQueue) -> None:
        self._draft, self._workload, self._queue = draft, workload, queue
        self._covered = {resource for group in queue.groups for resource in group.resources}
        self._graded: dict[tuple[Pair, int], ResourceGrade] = {}

    def choose(self, counts: Mapping[str, int], resume: Resume) -> FlavorChoice:
        """Flavors for so many Pods of each pod set. It ends at the first pod set that gets none."""
        choice = FlavorChoice(counts)
        for pod_set in self._workload.pod_sets:
            self._serve(choice, pod_set, resume)
            if choice.grade is Grade.NO:
                break
        return choice

    def request_in(self, preferred: Collection[str]) -> Counter[Pair]:
        """What the Workload requests, in `preferred` flavors or else in the first that suit its Pods."""
        total: Counter[Pair] = Counter()
        known = self._draft.objects.flavors
        for pod_set in self._workload.pod_sets:
            requests = self._requests(pod_set, pod_set.count)
            for group in self._queue.groups:
                asked = {name: requests[name] for name in group.resources if name in requests}
                suited = (name for name in group.flavors if not self._ruled_out(pod_set, known[name], asked))
                if flavor := min(suited, key=lambda name: name not in preferred, default=None):
                    total.update({Pair(flavor, name): amount for name, amount in asked.items()})
        return total

    def _requests(self, pod_set: KueuePodSet, count: int) -> dict[str, int]:
        requests = {name: amount * count for name, amount in pod_set.requests.items()}
        if "pods" in self._covered:
            requests["pods"] = count
        return requests

    def _serve(self, choice: FlavorChoice, pod_set: KueuePodSet, resume: Resume) -> None:
        requests = self._requests(pod_set, choice.counts[pod_set.name])
        choice.uncovered = tuple(
            sorted(name for name, n in requests.items() if n and name not in self._covered)
        )
        if choice.uncovered:
            choice.grade = Grade.NO
            return
        flavors = choice.flavors[pod_set.name] = {}
        further: Resume = {}
        for index, group in enumerate(self._queue.groups):
            asked = {
                name: requests[name]
                for name in sorted(group.resources)
                if name in requests and name not in flavors
            }
            if not asked:
                continue
            start = resume.get((pod_set.name, index), 0)
            tried, best = self._search(pod_set, group.flavors[start:], asked, choice.usage)
            choice.grades += [structs.replace(one, chosen=True) if one is best else one for one in tried]
            if best is None:
                choice.grade = Grade.NO
                continue
            if start + len(tried) < len(group.flavors):
                further[pod_set.name, index] = start + len(tried)
            choice.grade = min(choice.grade, best.grade)
            for one in best.resources:
                flavors[one.pair.resource] = one.pair.flavor
                choice.usage[one.pair] = one.request
                choice.level = max(choice.level, one.level)
                if one.grade is not Grade.FITS:
                    choice.short.append(one.pair)
        if choice.grade is not Grade.NO:
            choice.resume |= further

    def _search(
        self,
        pod_set: KueuePodSet,
        flavors: Sequence[str],
        asked: Mapping[str, int],
        taken: Mapping[Pair, int],
    ) -> tuple[list[FlavorGrade], FlavorGrade | None]:
        """The flavors that are tried, and the one that wins: `flavorFungibility`."""
        tried = []
        for name in flavors:
            grade = self._ruled_out(pod_set, self._draft.objects.flavors[name], asked)
            if grade is None:
                pairs = [Pair(name, resource) for resource in asked]
                resources = tuple(self._grade(one, asked[one.resource] + taken.get(one, 0)) for one in pairs)
                worst = min(resources, key=self._rank)
                grade = FlavorGrade(
                    pod_set=pod_set.name,
                    flavor=name,
                    grade=worst.grade,
                    level=worst.level,
                    resources=resources,
                )
            tried.append(grade)
            if self._ends_search(grade):
                return tried, grade
        return tried, max((one for one in tried if one.grade is not Grade.NO), key=self._rank, default=None)

    def _ends_search(self, flavor: FlavorGrade) -> bool:
        return (
            flavor.grade > Grade.NO_VICTIMS
            and (flavor.grade is Grade.FITS or self._queue.when_can_preempt == "MayStopSearch")
            and (flavor.level == 0 or self._queue.when_can_borrow == "MayStopSearch")
        )

    def _rank(self, one: FlavorGrade | ResourceGrade) -> tuple[bool, int, int]:
        if self._queue.preference == "PreemptionOverBorrowing":
            return one.grade is not Grade.NO, -one.level, one.grade
        return one.grade is not Grade.NO, one.grade, -one.level

    def _ruled_out(
        self, pod_set: KueuePodSet, flavor: ResourceFlavor, asked: Mapping[str, int]
    ) -> FlavorGrade | None:
        out = FlavorGrade(pod_set=pod_set.name, flavor=flavor.name, grade=Grade.NO)
        if self._differs_in_topology(pod_set, flavor, asked):
            return structs.replace(out, out="topology")
        for taint in flavor.node_taints:
            if taint.effect != "PreferNoSchedule" and not tolerated(
                taint, pod_set.tolerations + flavor.tolerations
            ):
                return structs.replace(out, out="taint", taint=taint)
        labels = flavor.node_labels
        if any(labels.get(key, value) != value for key, value in pod_set.node_selector.items()):
            return structs.replace(out, out="nodeSelector")
        terms = [tuple(one for one in term.labels if one.key in labels) for term in pod_set.affinity]
        if terms and not any(selects(term, labels) for term in terms):
            return structs.replace(out, out="nodeAffinity")
        return None

    def _differs_in_topology(
        self, pod_set: KueuePodSet, flavor: ResourceFlavor, asked: Mapping[str, int]
    ) -> bool:
        if pod_set.wants_topology or pod_set.required_topology:
            return not flavor.topology and any(name in pod_set.requests for name in asked)
        # A queue whose flavors all have a topology places each pod set by it, asked or not.
        known = self._draft.objects.flavors
        return bool(flavor.topology) and not all(
            known[name].topology for group in self._queue.groups for name in group.flavors
        )

    def _grade(self, pair: Pair, request: int) -> ResourceGrade:
        if (pair, request) not in self._graded:
            tree, node = self._draft.tree, self._queue.node
            free, most = tree.free(node, pair), tree.most(node, pair)
            grade, level = (Grade.NO, 0) if request > most else self._grade_and_level(pair, request, free)
            limit = None if request <= free else tree.limit(node, pair, idle=request > most)
            self._graded[pair, request] = ResourceGrade(
                pair=pair, grade=grade, request=request, free=free, most=most, level=level, limit=limit
            )
        return self._graded[pair, request]

    def _grade_and_level(self, pair: Pair, request: int, free: int) -> tuple[Grade, int]:
        draft, tree, queue = self._draft, self._draft.tree, self._queue
        level, below_root = tree.level(queue.node, pair, request)
        if request <= free:
            return Grade.FITS, level
        preempts_to_borrow = queue.borrow_within_cohort != "Never" or (
            draft.objects.fair_sharing and queue.reclaim_within_cohort != "Never"
        )
        if not (request <= tree.nominal(queue.node, pair) or below_root or preempts_to_borrow):
            return Grade.NO, level
        victims = find_victims(draft, QuotaNeed(self._workload, queue, {pair: request}, (pair,)))
        if not victims:
            return Grade.NO_VICTIMS, level
        with tree.without([holder.workload for holder, _ in victims]):
            level, _ = tree.level(queue.node, pair, request)
        return Grade.PREEMPTS if any(
            holder.queue == queue.node for holder, _ in victims
        ) else Grade.RECLAIMS, level
