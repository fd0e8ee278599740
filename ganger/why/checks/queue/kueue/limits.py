"""A ClusterQueue has too little quota for a Workload, or does not cover one of its resources."""

from collections.abc import Collection, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from ganger.domain.findings.codes import Code
from ganger.domain.findings.finding import Finding, Fix
from ganger.domain.findings.phrase import Phrase, Ref, join_phrases
from ganger.domain.kube.ages import for_duration_suffix
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key, round_up_to_quota_unit
from ganger.domain.kube.resources import to_quantity
from ganger.domain.kube.wording import by_count, first_few
from ganger.domain.quota.answers import FitGrade, FlavorGrade, ProtectedWorkloads, ResourceGrade
from ganger.domain.quota.objects import ClusterQueue, FlavorResource, KueueWorkload, total_request
from ganger.domain.workloads.controllers.scale_up import autoscaler_of
from ganger.domain.workloads.read_kinds.policies import LIMIT_RANGE
from ganger.why.case.case import Case
from ganger.why.case.kueue.lookup import queued_workload
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.checks.awaited.quota_users import (
    MAX_EXAMINED_JOBS,
    should_examine_other_jobs,
    with_quota_user_advice,
)
from ganger.why.checks.check import Check
from ganger.why.checks.queue.kueue.finding import kueue_finding
from ganger.why.checks.queue.kueue.more_quota import (
    contradicted_labels,
    kueue_quota_remedies,
    lacking_resources,
    request_of_workload,
    workloads_above_threshold,
)
from ganger.why.checks.queue.kueue.remedies import (
    editable_resource_groups,
    raise_quota_remedy,
    set_resource_groups_remedy,
    switch_queue_remedies,
)

_MAX_NAMED_USERS: Final = 3
_EXCLUSION_TEXTS: Final = {
    "nodeSelector": "its nodeLabels contradict the nodeSelector of the Pods",
    "nodeAffinity": "its nodeLabels contradict the node affinity of the Pods",
    "topology": "its topologyName does not suit the topology that the Pods ask for",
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
        clauses: list[Phrase] = []
        # Then it does not matter why the others are out.
        may_serve = any(each.fits_if_quota_is_unused for each in failed)
        for grade in sorted(
            failed, key=lambda each: each.out in _EXCLUDED_BY_JOB or (may_serve and bool(each.out))
        ):
            clauses += _why_flavor_fails_clauses(queued, queue, grade, is_only=len(failed) == 1)
        rules = [
            *admission.protected,
            *(p for each in failed for r in lacking_resources(each) for p in r.protected),
        ]
        # The rule that decides stands before the users of the quota: a short answer cuts the last clauses.
        deciding = (
            each
            for each in rules
            if not never and (each.rule != "reclaimWithinCohort" or _has_lent_needed_quota(queued, queue))
        )
        place = 1 if sum(map(bool, map(lacking_resources, failed))) == 1 else len(clauses)
        clauses[place:place] = filter(
            None, (_cached_no_preemption_clause(queued, queue, each) for each in deciding)
        )
        clauses[:0] = _prior_pod_set_quota_clauses(queued, failed)
        remedies = list(kueue_quota_remedies(queued, queue, rules)) if queued.should_search_remedies else []
        if borrowed := _borrowing_that_forbids_reclaim(queued, queue, rules):
            clauses[:0] = _no_reclaim_clauses(queued, queue, borrowed)
            if queued.should_search_remedies:
                remedies.insert(
                    0,
                    replace(
                        raise_quota_remedy(queued, queue.node, "nominalQuota", borrowed), is_exact_repair=True
                    ),
                )
        found_short = kueue_finding(
            queued,
            Code.QUEUE_QUOTA_EXCEEDED if short_flavors else Code.QUEUE_NO_FLAVOR,
            list(dict.fromkeys(clauses)) or [(f"no flavor of ClusterQueue {queue.name} serves it",)],
            remedies,
        )
        yield _with_jobs_to_wait_for(queued, queue, replace(found_short, never=never))


def _has_lent_needed_quota(queued: QueuedWorkload, queue: ClusterQueue) -> bool:
    """Return True if the job lacks quota that its own ClusterQueue has lent to other queues."""
    tree, lacking = (
        queued.quota_tree,
        (each for grade in queued.failed_flavor_attempts for each in lacking_resources(grade)),
    )
    return any(
        tree.used(queue.node, each.pair) + each.request <= tree.nominal_quota(queue.node, each.pair)
        for each in lacking
    )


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
    yield (
        (
            f"it may not take back lent quota, "
            f"since it must borrow {first_few(each.resource for each in borrowed)}:"
        ),
    )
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
            first = f"pod set {each.pod_set} takes quota of flavor {each.flavor} first"
            yield (f"{first}, then comes pod set {failed[0].pod_set}",)


def _why_flavor_fails_clauses(
    queued: QueuedWorkload, queue: ClusterQueue, grade: FlavorGrade, *, is_only: bool
) -> Iterator[Phrase]:
    if (grade.taint or grade.out == "nodeSelector") and (labels := contradicted_labels(queued, grade.flavor)):
        key, (selected, has) = next(iter(labels.items()))
        yield (f"flavor {grade.flavor} has {key}={has}, but the Pods select {selected or 'an empty value'}",)
    elif grade.taint is not None:
        yield (f"flavor {grade.flavor} has the taint {grade.taint.key}, which the Pods do not tolerate",)
    elif grade.out is not None:
        yield (f"flavor {grade.flavor} is out: {_EXCLUSION_TEXTS[grade.out]}",)
    elif grade.grade is FitGrade.FITS:
        yield (f"it could borrow in flavor {grade.flavor}, but the preference is {queue.preference}",)
    short = sorted(lacking_resources(grade), key=lambda each: gpus_first_key(each.pair.resource))
    # Beside a request that exceeds the whole quota, what is short today does not matter.
    has_others = any(lacking_resources(each) for each in queued.failed_flavor_attempts if each is not grade)
    short = [each for each in short if each.request > each.most][: 1 if has_others else None] or short
    lead = "" if is_only else f"in flavor {grade.flavor}, "
    for each in short:
        yield (lead + _describe_quota_shortage(queued, queue, each),)
    for each in short[:1]:
        # The unit is left out after the figures of today's use of the same resource.
        unit = f" {each.pair.resource}" if len(short) > 1 or each.request > each.most else ""
        yield from _limiting_quota_clauses(queued, queue, each, unit)
        if each.request <= each.most:
            yield from _cached_quota_user_clauses(queued, queue, each, unit)
        yield from _too_few_nodes_clauses(queued, each, unit)


def _too_few_nodes_clauses(queued: QueuedWorkload, short: ResourceGrade, unit: str) -> Iterator[Phrase]:
    """Yield a clause if all nodes of the flavor together have less than the job requests, for good."""
    flavor, resource = short.pair
    amounts = (int(node.allocatable.get(resource, 0)) for node in queued.queues.nodes_of_flavor(flavor))
    has = queued.case.cached_for_all_jobs(lambda _: sum(amounts), (_too_few_nodes_clauses, short.pair))
    if 0 < has < short.request and not autoscaler_of((queued.case.original or queued.case).state):
        yield (f"the nodes of flavor {flavor} have only {format_amount(resource, has)}{unit} in all",)


def _describe_quota_shortage(queued: QueuedWorkload, queue: ClusterQueue, short: ResourceGrade) -> str:
    resource = short.pair.resource
    own = request_of_workload(queued, queue, short)
    needs = f"it needs {format_amount(resource, own)} {resource}"
    if own < (whole := total_request(queued.workload.pod_sets, resource)):
        needs += f" here, and {format_amount(resource, whole)} in all"
    nominal = queued.quota_tree.nominal_quota(queue.node, short.pair)
    used = queued.quota_tree.used(queue.node, short.pair)
    unused = max(nominal - used, 0)
    if short.request <= short.most and (short.free > unused or used > nominal):
        quota = f"{format_amount(resource, used)} of its nominalQuota of {format_amount(resource, nominal)}"
        free, more = format_amount(resource, unused), format_amount(resource, short.free - unused)
        has = f"uses {quota}: it has {free} free, and may borrow {more} more"
    elif short.request <= short.most:
        has = (
            f"has {format_amount(resource, short.free)} free, "
            f"of a nominalQuota of {format_amount(resource, nominal)}"
        )
        has += f"; it has lent {format_amount(resource, unused - short.free)}" if short.free < unused else ""
    elif short.most == nominal:
        has = f"has a nominalQuota of {format_amount(resource, nominal)}"
    else:
        more = format_amount(resource, short.most - nominal)
        has = f"has a nominalQuota of {format_amount(resource, nominal)} and can borrow {more}"
    return f"{needs}; ClusterQueue {queue.name} {has}"


def _limiting_quota_clauses(
    queued: QueuedWorkload, queue: ClusterQueue, short: ResourceGrade, unit: str
) -> Iterator[Phrase]:
    limit, pair, tree = short.limit, short.pair, queued.quota_tree
    if limit is None:
        return
    name, amount = f"{limit.node.kind} {limit.node.name}", format_amount(pair.resource, limit.amount) + unit
    if limit.field == "borrowingLimit":
        yield (f"{name} has a borrowingLimit of {amount}",)
    elif limit.node != queue.node:
        used = format_amount(pair.resource, tree.used(limit.node, pair))
        yield (
            f"{name} shares {amount}"
            + (f", of which {used} are in use" if short.request <= short.most else ""),
        )
        keepers = [
            each
            for each in tree.queues_under(limit.node)
            if each != queue.node and tree.unlendable_quota(each, pair)
        ]
        for each in keepers[:_MAX_NAMED_USERS]:
            kept = format_amount(pair.resource, tree.unlendable_quota(each, pair))
            yield (f"the lendingLimit of ClusterQueue {each.name} keeps {kept}{unit}",)


def _cached_quota_user_clauses(
    queued: QueuedWorkload, queue: ClusterQueue, short: ResourceGrade, unit: str
) -> tuple[Phrase, ...]:
    """Return clauses naming the queues and jobs that use the quota, cached across all waiting jobs."""
    alike = (
        _quota_user_clauses,
        queue.name,
        short.pair,
        short.limit and short.limit.node,
        unit,
        queued.own_reserved_workloads,
    )
    return queued.case.cached_for_all_jobs(
        lambda _: tuple(_quota_user_clauses(queued, queue, short, unit)), alike
    )


def _quota_user_clauses(
    queued: QueuedWorkload, queue: ClusterQueue, short: ResourceGrade, unit: str
) -> Iterator[Phrase]:
    pair, tree = short.pair, queued.quota_tree
    others = (
        []
        if short.limit is None
        else [each for each in tree.queues_under(short.limit.node) if each != queue.node]
    )
    borrowers = sorted(
        (each for each in others if tree.borrowed(each, pair)), key=lambda q: -tree.borrowed(q, pair)
    )
    for each in borrowers[:_MAX_NAMED_USERS]:
        borrowed = format_amount(pair.resource, tree.borrowed(each, pair))
        yield (f"ClusterQueue {each.name} has borrowed {borrowed}{unit}",)
    by_job: dict[Ref, list[KueueWorkload]] = {}  # a Deployment has a Workload for each Pod
    for user in queued.other_quota_users(short):
        by_job.setdefault(queued.job_of(user.key), []).append(user)
    largest = sorted(by_job.values(), key=lambda some: -_quota_used_by(some, pair))[:_MAX_NAMED_USERS]
    users = [_describe_quota_user(queued, some, pair, unit) for some in largest]
    named = {*(each.key for some in largest for each in some), *queued.own_reserved_workloads}
    sharing = (each for node in (queue.node, *others) for each in tree.workloads_with_quota(node, pair))
    if rest := [each for each in sharing if each.key not in named] if users else []:
        amount = format_amount(pair.resource, _quota_used_by(rest, pair))
        number = len({queued.job_of(each.key) for each in rest})
        users.append((f"{number} more {by_count(number, 'uses', 'use')} {amount}{unit}",))
    if users:
        yield join_phrases(users, "; ")


def _quota_used_by(workloads: Sequence[KueueWorkload], pair: FlavorResource) -> int:
    return sum(each.reservation.usage[pair] for each in workloads if each.reservation)


def _describe_quota_user(
    queued: QueuedWorkload, workloads: Sequence[KueueWorkload], pair: FlavorResource, unit: str
) -> Phrase:
    user, quota = workloads[0], workloads[0].reservation
    assert quota is not None
    text = f" uses {format_amount(pair.resource, _quota_used_by(workloads, pair))}{unit}"
    text += for_duration_suffix(quota.since_us, queued.case.now)
    pods = [pod for pod in queued.queues.pods_of(user.key) if not pod.terminal]
    if user.evicted:
        text += ", and is being evicted"
    elif pending := [name for name, state in user.checks.items() if state != "Ready"]:
        text += f", and waits for AdmissionCheck {pending[0]}"
    elif pods and not any(pod.phase == "Running" for pod in pods):
        text += ", but none of its Pods runs"
    return queued.job_of(user.key), text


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
    match protected.rule:
        case "withinClusterQueue" if any(workloads[key].priority < priority for key in protected.workloads):
            return ("it may not preempt jobs of lower priority: withinClusterQueue is Never",)
        case "reclaimWithinCohort":
            return ("it may not take back what others have borrowed: reclaimWithinCohort is Never",)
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
                f"it may not preempt in order to borrow: borrowWithinCohort is {queue.borrow_within_cohort}",
            )
        case "stopped":
            return (
                f"the jobs of ClusterQueue {protected.cluster_queue} cannot be preempted: it is not active",
            )
        case "fairShare":
            return (
                f"by fair sharing, the share of ClusterQueue {protected.cluster_queue} protects its jobs",
            )
        case "notEnough":
            return ("the jobs that it may preempt do not free enough",)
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
        clauses: list[Phrase] = [
            (f"ClusterQueue {queue.name} has no {', '.join(names)} in its coveredResources",)
        ]
        clauses += _limit_range_default_clauses(case, names)
        remedies = list(switch_queue_remedies(queued))
        if groups := editable_resource_groups(queued, queue.node):
            groups[0]["coveredResources"] += names
            for flavor in groups[0]["flavors"]:
                flavor["resources"] += (
                    {"name": name, "nominalQuota": to_quantity(name, needs[name])} for name in names
                )
            amounts = " and ".join(f"{format_amount(name, amount)} {name}" for name, amount in needs.items())
            phrase = (f"give ClusterQueue {queue.name} a nominalQuota of {amounts}",)
            remedies.append(set_resource_groups_remedy(Fix.COVER_RESOURCE, phrase, queue.node, groups))
        yield kueue_finding(queued, "queue.resourceNotCovered", clauses, remedies)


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
