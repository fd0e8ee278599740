"""A ClusterQueue has too little quota for a Workload, or does not cover one of its resources."""

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import Phrase, Ref, name_of_queue
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key, round_up_to_quota_unit
from ganger.domain.kube.resources import to_quantity
from ganger.domain.kube.wording import first_few
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Fix, Remedy
from ganger.interpreting.quota.answers import FitGrade, FlavorGrade, ProtectedWorkloads, ResourceGrade
from ganger.interpreting.quota.objects import ClusterQueue, FlavorResource, total_request
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.checks.awaited.quota_users import (
    MAX_EXAMINED_JOBS,
    should_examine_other_jobs,
    with_quota_user_advice,
)
from ganger.why.checks.check import Check
from ganger.why.checks.common.scale_up import autoscaler_for_job
from ganger.why.checks.queue.kueue.finding import kueue_finding
from ganger.why.checks.queue.kueue.more_quota import (
    contradicted_labels,
    has_lent_needed_quota,
    kueue_quota_remedies,
    lacking_resources,
    request_of_workload,
    workloads_above_threshold,
)
from ganger.why.checks.queue.kueue.quota_rows import kueue_quota_shortage
from ganger.why.checks.queue.kueue.remedies import (
    editable_resource_groups,
    raise_quota_remedy,
    set_resource_groups_remedy,
    switch_queue_remedies,
)

_EXCLUSION_TEXTS: Final = {
    "nodeSelector": "has nodeLabels that contradict the nodeSelector of the Pods",
    "nodeAffinity": "has nodeLabels that contradict the node affinity of the Pods",
    "topology": "does not offer the topology that the Pods request (see its topologyName)",
}
_EXCLUDED_BY_JOB: Final = ("nodeSelector", "nodeAffinity")
"""The ways in which the job itself rules a flavor out. They come last: a short answer cuts the end."""


class KueueQuotaCheck(Check):
    """Finds that no flavor has enough quota, which limit applies, who uses it, and why none is preempted.

    - `queue.quotaExceeded`: The queue has too little free quota. Wait for the jobs that use the quota, raise
      the limit, allow preemption, or use another queue. Kueue reclaims lent quota only for a job that borrows
      nothing. If the job must borrow another resource, such as cpu, raise the quota of that resource.
    - `queue.noFlavor`: Every ResourceFlavor excludes the Pods, by its taints, labels or topology.
    """

    codes = (Code.QUEUE_QUOTA_EXCEEDED, Code.QUEUE_NO_FLAVOR)

    def run(self, case: Case) -> Iterator[Finding]:
        if (queued := queued_workload(case)) is None or (queue := queued.queue) is None:
            return
        admission = queued.admission
        if admission.outcome != "waits" or admission.stops or admission.uncovered or admission.no_topology:
            return
        failed = queued.failed_flavor_attempts
        if (admission.ahead or admission.blocked_by) and not failed:
            return
        short_flavors = list(filter(None, map(lacking_resources, failed)))
        # An earlier pod set may take another flavor, and a smaller count may do, once other jobs have ended.
        is_plain = len(queued.workload.pod_sets) == 1 and not queued.workload.pod_sets[0].min_count
        exceeds = (any(each.request > each.most for each in short) for short in short_flavors)
        never = is_plain and bool(short_flavors) and all(exceeds)
        rules = [
            *admission.protected,
            *(rule for short in short_flavors for each in short for rule in each.protected),
        ]
        borrowed = _borrowing_that_forbids_reclaim(queued, queue, rules)
        clauses = [
            *_no_reclaim_clauses(queued, queue, borrowed),
            *_prior_pod_set_quota_clauses(queued, failed),
            *_preemption_rule_clauses(queued, queue, () if never else rules),
            *(clause for short in short_flavors for clause in _too_few_nodes_clauses(queued, short)),
        ]
        unsuitable = list(_other_flavor_clauses(queued, queue))
        remedies = []
        if queued.should_search_remedies:
            if borrowed:
                raised = raise_quota_remedy(queued, queue.node, "nominalQuota", borrowed)
                remedies.append(replace(raised, is_exact_repair=True))
            remedies += kueue_quota_remedies(queued, queue, rules)
        if (shortage := kueue_quota_shortage(queued, queue)) is None:
            summary, reasons = _describe_lack_of_flavor(queued, queue, unsuitable)
            remedies += _topology_remedies(queued)
            yield kueue_finding(queued, Code.QUEUE_NO_FLAVOR, summary, [*clauses, *reasons], remedies)
            return
        clauses = list(dict.fromkeys((*clauses, *unsuitable)))
        finding = kueue_finding(queued, Code.QUEUE_QUOTA_EXCEEDED, (), clauses, remedies)
        yield _with_jobs_to_wait_for(queued, queue, replace(finding.with_shortage(shortage), never=never))


def _topology_remedies(queued: QueuedWorkload) -> Iterator[Remedy]:
    """Yield the cure if topology rules out every flavor. No selector or toleration helps then."""
    failed = queued.failed_flavor_attempts
    if not failed or any(each.out != "topology" for each in failed):
        return
    flavor = failed[0].flavor
    words = f"set topologyName of ResourceFlavor {flavor}, or remove the topology annotations of the Pods"
    if queued.objects.flavors[flavor].topology:
        words = "request a topology in the annotations of the Pods, or use another queue"
    yield Remedy(kind=Fix.FIX_TOPOLOGY, phrase=(words,))


def _describe_lack_of_flavor(
    queued: QueuedWorkload, queue: ClusterQueue, reasons: Sequence[Phrase]
) -> tuple[Phrase, Sequence[Phrase]]:
    """Return the summary and the further facts, given the `reasons` why each flavor fails."""
    failed = queued.failed_flavor_attempts
    if len(failed) == len(reasons) == 1:
        return reasons[0], [(f"ClusterQueue {queue.name} has no other flavor for these Pods",)]
    contradicted = [contradicted_labels(queued, each.flavor) for each in failed]
    for key, (selected, _) in contradicted[0].items() if contradicted else ():
        if all(key in labels for labels in contradicted):
            return (
                f"its Pods select {key}={selected}, which no flavor of ClusterQueue {queue.name} has",
            ), reasons
    return (f"no flavor of ClusterQueue {queue.name} suits its Pods",), reasons


def _preemption_rule_clauses(
    queued: QueuedWorkload, queue: ClusterQueue, rules: Sequence[ProtectedWorkloads]
) -> Iterator[Phrase]:
    for protected in rules:
        if protected.rule == "reclaimWithinCohort" and not has_lent_needed_quota(queued, queue):
            continue
        if clause := _cached_no_preemption_clause(queued, queue, protected):
            yield clause


def _borrowing_that_forbids_reclaim(
    queued: QueuedWorkload, queue: ClusterQueue, rules: Sequence[ProtectedWorkloads]
) -> dict[FlavorResource, int]:
    """Return the amounts that the job must borrow, if this stops it from reclaiming lent quota.

    Kueue takes back lent quota only for a job that borrows nothing, not even another resource.
    """
    if not any(each.rule == "mustBorrow" for each in rules):
        return {}
    tree, grades = queued.quota_tree, queued.admission.grades
    for failed in queued.failed_flavor_attempts:
        asked = [each for grade in grades if grade.chosen or grade is failed for each in grade.resources]
        beyond = {  # a later pod set's request includes those of the earlier pod sets
            pair: tree.used(queue.node, pair) + request - tree.nominal_quota(queue.node, pair)
            for pair, request in sorted((each.pair, each.request) for each in asked)
        }
        if any(beyond[each.pair] <= 0 for each in lacking_resources(failed)):
            return {pair: amount for pair, amount in beyond.items() if amount > 0}
    return {}


def _no_reclaim_clauses(
    queued: QueuedWorkload, queue: ClusterQueue, borrowed: dict[FlavorResource, int]
) -> Iterator[Phrase]:
    if not borrowed:
        return
    resources = first_few(each.resource for each in borrowed)
    yield (f"it may not take back lent quota, because it must borrow {resources}",)
    for pair, more in borrowed.items():
        name, used, nominal = (
            pair.resource,
            queued.quota_tree.used(queue.node, pair),
            queued.quota_tree.nominal_quota(queue.node, pair),
        )
        needs = f"it needs {format_amount(name, nominal + more - used)} {name}"
        in_use = f", of which {format_amount(name, used)} are in use" if used else ""
        yield (f"{needs}, and the nominalQuota is {format_amount(name, nominal)}{in_use}",)


def _prior_pod_set_quota_clauses(queued: QueuedWorkload, failed: Sequence[FlavorGrade]) -> Iterator[Phrase]:
    for each in queued.admission.grades if failed else ():
        if each.pod_set == failed[0].pod_set:
            return
        if each.chosen and any(other.flavor != each.flavor for other in failed):
            first = f"pod set {each.pod_set} takes quota of flavor {each.flavor}"
            yield (f"{first} before pod set {failed[0].pod_set}",)


def _other_flavor_clauses(queued: QueuedWorkload, queue: ClusterQueue) -> Iterator[Phrase]:
    """Yield why flavors fail for other reasons than quota. Exclusions matter only if no flavor is left."""
    failed = queued.failed_flavor_attempts
    is_flavor_left = any(each.fits_if_quota_is_unused for each in failed)
    for grade in sorted(failed, key=lambda each: each.out in _EXCLUDED_BY_JOB):
        if not (grade.out and is_flavor_left):
            yield from _why_flavor_fails_clauses(queued, queue, grade)


def _why_flavor_fails_clauses(
    queued: QueuedWorkload, queue: ClusterQueue, grade: FlavorGrade
) -> Iterator[Phrase]:
    if (grade.taint or grade.out == "nodeSelector") and (labels := contradicted_labels(queued, grade.flavor)):
        key, (selected, has) = next(iter(labels.items()))
        yield (f"flavor {grade.flavor} has {key}={has}, but the Pods select {selected or 'an empty value'}",)
    elif grade.taint is not None:
        yield (f"flavor {grade.flavor} has the taint {grade.taint.key}, which the Pods do not tolerate",)
    elif grade.out == "topology" and queued.objects.flavors[grade.flavor].topology:
        yield (f"flavor {grade.flavor} has a topologyName, and takes only Pods that request a topology",)
    elif grade.out is not None:
        yield (f"flavor {grade.flavor} {_EXCLUSION_TEXTS[grade.out]}",)
    elif grade.grade is FitGrade.FITS:
        yield (f"it could borrow in flavor {grade.flavor}, but the preference is {queue.preference}",)


def _too_few_nodes_clauses(queued: QueuedWorkload, lacking: Sequence[ResourceGrade]) -> Iterator[Phrase]:
    """Yield a clause if all nodes of the flavor together have less than the job requests, for good."""
    short = min(lacking, key=lambda each: gpus_first_key(each.pair.resource))
    flavor, resource = short.pair
    amounts = (int(node.allocatable.get(resource, 0)) for node in queued.queues.nodes_of_flavor(flavor))
    has = queued.case.cached_for_all_jobs(lambda _: sum(amounts), (_too_few_nodes_clauses, short.pair))
    if 0 < has < short.request and not autoscaler_for_job(queued.case):
        yield (f"the nodes of flavor {flavor} have only {format_amount(resource, has)} {resource} in all",)


def _cached_no_preemption_clause(
    queued: QueuedWorkload, queue: ClusterQueue, protected: ProtectedWorkloads
) -> Phrase:
    alike = _no_preemption_clause, queue.name, queued.workload.priority, protected
    return queued.case.cached_for_all_jobs(lambda _: _no_preemption_clause(queued, queue, protected), alike)


def _no_preemption_clause(
    queued: QueuedWorkload, queue: ClusterQueue, protected: ProtectedWorkloads
) -> Phrase:
    """Describe why the job may not preempt the `protected` Workloads; empty if no policy would let it."""
    priority, workloads = queued.workload.priority, queued.objects.workloads
    theirs = name_of_queue("ClusterQueue", protected.cluster_queue)
    match protected.rule:
        case "withinClusterQueue" if any(workloads[key].priority < priority for key in protected.workloads):
            return ("it may not preempt jobs of lower priority, because withinClusterQueue is Never",)
        case "reclaimWithinCohort":
            return ("it may not take back what others have borrowed, because reclaimWithinCohort is Never",)
        case "priority":
            is_own = protected.cluster_queue == queue.name
            rule = (
                f"withinClusterQueue is {queue.within_cluster_queue}"
                if is_own
                else f"reclaimWithinCohort is {queue.reclaim_within_cohort}"
            )
            return (
                f"{rule}, and its priority {priority} is not above that of ",
                *queued.describe_first_jobs(protected.workloads),
            )
        case "mustBorrow" if above := workloads_above_threshold(queued, queue, protected):
            return (
                "it must borrow, so it may preempt only up to the ",
                f"maxPriorityThreshold {queue.max_priority_threshold}, but ",
                queued.job_of(above[0].key),
                f" has priority {above[0].priority}",
            )
        case "mustBorrow":
            return (
                f"borrowWithinCohort is {queue.borrow_within_cohort}, so it may not preempt while borrowing",
            )
        case "stopped":
            return ("ClusterQueue ", theirs, " is not active, so its jobs cannot be preempted")
        case "fairShare":
            return ("fair sharing protects the jobs of ClusterQueue ", theirs, " from preemption")
        case "notEnough":
            return ("the jobs that it may preempt would not free enough quota",)
        case _:
            return ()


class UncoveredResourceCheck(Check):
    """The Pods request a resource that is not in the ClusterQueue's `coveredResources`.

    A LimitRange can add such a request.
    """

    codes = ("queue.resourceNotCovered",)

    def run(self, case: Case) -> Iterator[Finding]:
        queued = queued_workload(case)
        if queued is None or (queue := queued.queue) is None or not (names := queued.admission.uncovered):
            return
        needs = {
            name: round_up_to_quota_unit(name, total_request(queued.workload.pod_sets, name))
            for name in names
        }
        summary = (f"the coveredResources of ClusterQueue {queue.name} do not include {first_few(names)}",)
        clauses = list(_limit_range_default_clauses(case, names))
        remedies = list(switch_queue_remedies(queued))
        if not remedies and _needs_another_queue(queued, queue, names):
            advice = (
                f"ask your administrator for a LocalQueue that covers {', '.join(names)}, and submit it there"
            )
            remedies.append(Remedy(kind=Fix.USE_QUEUE, phrase=(advice,)))
        if groups := editable_resource_groups(queued, queue.node):
            groups[0]["coveredResources"] += names
            for flavor in groups[0]["flavors"]:
                flavor["resources"] += (
                    {"name": name, "nominalQuota": to_quantity(name, needs[name])} for name in names
                )
            amounts = " and ".join(f"{format_amount(name, amount)} {name}" for name, amount in needs.items())
            phrase = (f"give ClusterQueue {queue.name} a nominalQuota of {amounts}",)
            remedies.append(set_resource_groups_remedy(Fix.COVER_RESOURCE, phrase, queue.node, groups))
        yield kueue_finding(queued, "queue.resourceNotCovered", summary, clauses, remedies)


def _needs_another_queue(queued: QueuedWorkload, queue: ClusterQueue, names: tuple[str, ...]) -> bool:
    """Whether no node of the flavors of `queue` has the resources `names`, and another queue covers them."""
    flavors = (flavor for group in queue.groups for flavor in group.flavors)
    nodes = (node for flavor in flavors for node in queued.queues.nodes_of_flavor(flavor))
    if any(all(int(node.allocatable.get(name, 0)) for name in names) for node in nodes):
        return False
    queues = queued.objects.cluster_queues.values()
    covered = ({name for group in each.groups for name in group.resources} for each in queues)
    return any(each.issuperset(names) for each in covered)


def _limit_range_default_clauses(case: Case, names: tuple[str, ...]) -> Iterator[Phrase]:
    for manifest in case.objects(LIMIT_RANGE):
        limits = (manifest.get("spec") or {}).get("limits") or ()
        defaulted = {
            name
            for each in limits
            for field in ("default", "defaultRequest")
            for name in each.get(field) or ()
        }
        if added := sorted(defaulted.intersection(names)):
            ref = Ref(LIMIT_RANGE.kind.name, case.ref.namespace, manifest["metadata"]["name"])
            yield ref, f" gives each container a default request for {', '.join(added)}"


def _with_jobs_to_wait_for(queued: QueuedWorkload, queue: ClusterQueue, finding: Finding) -> Finding:
    """Add to `finding` which jobs must end to free enough quota."""
    if queued.case.wants_only_cause:
        return finding
    if not (should_examine_other_jobs(queued.case) and finding.is_contention):
        return finding
    tree, flavors = (
        queued.quota_tree,
        list(filter(None, map(lacking_resources, queued.failed_flavor_attempts))),
    )
    lacking = [each for short in flavors for each in short]
    needed = {each.pair: request_of_workload(queued, queue, each) for each in lacking}
    holders = {holder.key: holder for each in lacking for holder in queued.other_quota_users(each)}
    for each in lacking:  # a queue that does not borrow can lend more once its own jobs end
        for other in tree.queues_under(each.limit.node) if each.limit else ():
            holders |= {holder.key: holder for holder in tree.workloads_with_quota(other, each.pair)}
    jobs = {
        key: queued.job_of(key) if index < MAX_EXAMINED_JOBS else Ref.parse(f"Workload/{key}")
        for index, key in enumerate(holders)
        if key not in (queued.workload.key, queued.workload.replaces)
    }

    def frees_enough_quota(ended: Collection[Ref]) -> bool:
        refs = set(ended)
        gone = [holders[key] for key, job in jobs.items() if job in refs]
        for holder in gone:
            tree.remove(holder)
        fits = any(
            all(tree.free(queue.node, each.pair) >= needed[each.pair] for each in short) for short in flavors
        )
        for holder in gone:
            tree.add(holder)
        return fits

    return with_quota_user_advice(
        queued.case, finding, list(dict.fromkeys(jobs.values())), frees_enough_quota
    )
