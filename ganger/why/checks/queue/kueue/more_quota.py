"""The remedies that may give a Workload its quota, the smallest change first. The runner tests each."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence

from msgspec.structs import replace

from ganger.domain.kube.taints import is_safe_to_tolerate
from ganger.interpreting.findings.edits import Manifest
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.quota.answers import FitGrade, FlavorGrade, ProtectedWorkloads, ResourceGrade
from ganger.interpreting.quota.objects import (
    ClusterQueue,
    FlavorResource,
    KueueWorkload,
    QuotaNode,
    total_request,
)
from ganger.interpreting.quota.tree import QuotaTree
from ganger.interpreting.workloads.read_kinds.kueue import RESOURCE_FLAVOR
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.why.case.kueue.queued_workload import QueuedWorkload
from ganger.why.checks.queue.kueue import remedies
lazy from ganger.why.case.job_edits import fewer_pods_remedy, follow_up_step_clause, template_edits


def lacking_resources(grade: FlavorGrade) -> list[ResourceGrade]:
    return [each for each in grade.resources if each.request > each.free]


def has_lent_needed_quota(queued: QueuedWorkload, queue: ClusterQueue) -> bool:
    """Return True if the job lacks quota that its own ClusterQueue has lent to other queues."""
    tree, lacking = (
        queued.quota_tree,
        (each for grade in queued.failed_flavor_attempts for each in lacking_resources(grade)),
    )
    return any(
        tree.used(queue.node, each.pair) + each.request <= tree.nominal_quota(queue.node, each.pair)
        for each in lacking
    )


def kueue_quota_remedies(
    queued: QueuedWorkload, queue: ClusterQueue, rules: Sequence[ProtectedWorkloads]
) -> Iterator[Remedy]:
    failed = queued.failed_flavor_attempts
    short = [each for grade in failed if (each := lacking_resources(grade))]
    yield from _other_flavor_remedies(queued, queue, failed)
    is_too_large = all(any(each.request > each.most for each in one) for one in short)
    for one in short:
        yield from _raise_limit_remedies(queued, queue, one, is_too_large=is_too_large)
    yield from _reclaim_remedies(queued, queue, rules)
    yield from (
        remedies.queue_policy_remedy(queue.name, *each)
        for each in dict.fromkeys(_preemption_policy_changes(queued, queue, rules))
    )
    yield from remedies.switch_queue_remedies(queued)
    if any(each.rule == "priority" for each in rules):
        higher = (each for each in queued.priority_classes if each[1] > queued.workload.priority)
        if enough := next((each for each in higher if queued.would_get_quota(priority=each[1])), None):
            yield remedies.priority_class_remedy(queued, *enough)
    yield from _fewer_pods_remedies(queued, short)


def _raise_limit_remedies(
    queued: QueuedWorkload, queue: ClusterQueue, short: Sequence[ResourceGrade], *, is_too_large: bool
) -> Iterator[Remedy]:
    """Yield remedies that raise the limiting borrowingLimit or lendingLimit, or the queue's nominalQuota.

    If the job exceeds even the unused quota, the new value covers only the job, because the present usage of
    other jobs is no reason for a lasting quota.
    """
    tree, lacking = queued.quota_tree, dict[FlavorResource, int]()
    limits: dict[QuotaNode, dict[FlavorResource, int]] = defaultdict(dict)
    for each in short:
        limit = tree.tightest_limit(queue.node, each.pair)
        request = request_of_workload(queued, queue, each) * (1 + len(queued.waiting_siblings))
        if is_too_large and request <= each.most:
            continue
        lacking[each.pair] = (
            request - each.most if is_too_large else _needed_quota_increase(tree, queue, each.pair, request)
        )
        if limit.field == "borrowingLimit":
            limits[limit.node][each.pair] = lacking[each.pair]
    for node, more in limits.items():
        if more == lacking:
            yield remedies.raise_quota_remedy(queued, node, "borrowingLimit", more)
    for lender in tree.queues_under(queued.queues.cohort_root_of(queue)) if lacking and not limits else ():
        if lender != queue.node and all(
            amount <= tree.unlendable_quota(lender, pair) - tree.used(lender, pair)
            and tree.quota(lender, pair).lending_limit is not None
            for pair, amount in lacking.items()
        ):
            yield remedies.raise_quota_remedy(queued, lender, "lendingLimit", lacking)
            break
    if lacking.keys() <= queue.quotas.keys():
        yield remedies.raise_quota_remedy(queued, queue.node, "nominalQuota", lacking)


def _needed_quota_increase(tree: QuotaTree, queue: ClusterQueue, pair: FlavorResource, request: int) -> int:
    """Return how much the tightest quota limit must rise to fit `request`, even if already exceeded."""
    if request <= (free := tree.free(queue.node, pair)):
        return 0
    limit = tree.tightest_limit(queue.node, pair)
    beyond = tree.borrowed(limit.node, pair) - (limit.amount if limit.field == "borrowingLimit" else 0)
    return request - free + max(0, beyond)


def request_of_workload(queued: QueuedWorkload, queue: ClusterQueue, short: ResourceGrade) -> int:
    """Return what one Workload of the job requests of a resource.

    Later pod sets count too if the resource has only one flavor, or all pod sets select the same nodes.
    """
    resource, own = short.pair.resource, short.request
    choices = {repr((each.node_selector, each.affinity)) for each in queued.workload.pod_sets}
    if len(choices) == 1 or [pair for pair in queue.quotas if pair.resource == resource] == [short.pair]:
        fixed = (each for each in queued.workload.pod_sets if each.min_count is None)
        own = max(own, total_request(fixed, resource))
    return own


def workloads_above_threshold(
    queued: QueuedWorkload, queue: ClusterQueue, protected: ProtectedWorkloads
) -> list[KueueWorkload]:
    """Return the Workloads that only `maxPriorityThreshold` protects, the highest priority first."""
    threshold = queue.max_priority_threshold
    if protected.rule != "mustBorrow" or threshold is None or queue.borrow_within_cohort == "Never":
        return []
    holders = (queued.objects.workloads[key] for key in protected.workloads)
    above = (each for each in holders if threshold < each.priority < queued.workload.priority)
    return sorted(above, key=lambda each: -each.priority)


def _reclaim_remedies(
    queued: QueuedWorkload, queue: ClusterQueue, rules: Sequence[ProtectedWorkloads]
) -> Iterator[Remedy]:
    """Yield the values of reclaimWithinCohort that let the job preempt more borrowers, the mildest first."""
    of_others = (each for each in rules if each.cluster_queue != queue.name)
    spared = (each for each in of_others if each.rule in ("reclaimWithinCohort", "priority"))
    borrowers = list(dict.fromkeys(key for each in spared for key in each.workloads))
    lower = [key for key in borrowers if queued.objects.workloads[key].priority < queued.workload.priority]
    victims_by_policy = {"LowerPriority": lower, "Any": borrowers if borrowers != lower else []}
    for policy, victims in victims_by_policy.items():
        if victims and policy != queue.reclaim_within_cohort:
            remedy = remedies.queue_policy_remedy(queue.name, "preemption.reclaimWithinCohort", policy)
            kind = Fix.RECLAIM_QUOTA if has_lent_needed_quota(queued, queue) else remedy.kind
            yield replace(remedy, kind=kind, may_preempt=tuple(dict.fromkeys(map(queued.job_of, victims))))


def _preemption_policy_changes(
    queued: QueuedWorkload, queue: ClusterQueue, rules: Sequence[ProtectedWorkloads]
) -> Iterator[tuple[str, str | int]]:
    for protected in rules:
        lower = any(
            queued.objects.workloads[key].priority < queued.workload.priority for key in protected.workloads
        )
        if protected.rule == "withinClusterQueue" and lower:
            yield "preemption.withinClusterQueue", "LowerPriority"
        elif above := workloads_above_threshold(queued, queue, protected):
            yield "preemption.borrowWithinCohort.maxPriorityThreshold", above[0].priority
        elif protected.rule == "mustBorrow" and lower and queue.reclaim_within_cohort != "Never":
            yield "preemption.borrowWithinCohort.policy", "LowerPriority"


def _other_flavor_remedies(
    queued: QueuedWorkload, queue: ClusterQueue, failed: Sequence[FlavorGrade]
) -> Iterator[Remedy]:
    if any(each.grade is FitGrade.FITS for each in failed):
        yield remedies.queue_policy_remedy(
            queue.name, "flavorFungibility.preference", "BorrowingOverPreemption"
        )
    for each in failed:
        if each.out == "nodeSelector":
            yield from _select_flavor_remedies(queued, each.flavor)
        if (taint := each.taint) is not None and is_safe_to_tolerate(taint):
            spec = (find_manifest(queued.case.state, RESOURCE_FLAVOR, each.flavor) or {}).get("spec") or {}
            tolerations = [*(spec.get("tolerations") or ()), {"key": taint.key, "operator": "Exists"}]
            phrase = (f"add a toleration for {taint.key} to ResourceFlavor {each.flavor}",)
            yield remedies.set_fields_remedy(
                Fix.TOLERATE_FOR_ALL,
                phrase,
                RESOURCE_FLAVOR,
                each.flavor,
                (("spec", "tolerations"), tolerations),
            )
    earlier = [each for each in queued.admission.grades if each.chosen and each not in failed]
    for taken in earlier[:1] if len(failed) > 1 else ():
        groups = remedies.editable_resource_groups(queued, queue.node)
        for group in groups:
            group["flavors"].sort(key=lambda flavor, last=taken.flavor: flavor["name"] == last)
        phrase = (f"list flavor {taken.flavor} last in ClusterQueue {queue.name}",)
        yield remedies.set_resource_groups_remedy(Fix.REORDER_FLAVORS, phrase, queue.node, groups)


def contradicted_labels(queued: QueuedWorkload, flavor: str) -> dict[str, tuple[str, str]]:
    """Return the labels for which the job's nodeSelector and `flavor` differ, with the values of both."""
    labels = queued.objects.flavors[flavor].node_labels
    selected = (each for pods in queued.workload.pod_sets for each in pods.node_selector.items())
    return {key: (value, labels[key]) for key, value in selected if labels.get(key, value) != value}


def _select_flavor_remedies(queued: QueuedWorkload, flavor: str) -> Iterator[Remedy]:
    """Yield the remedy to select the nodes of `flavor`, if its quota is free."""
    top, labels = queued.top_level_part, {k: v for k, (_, v) in contradicted_labels(queued, flavor).items()}

    def select(selector: Mapping[str, str]) -> dict[str, str]:
        return {key: labels.get(key, value) for key, value in selector.items()}

    def rewrite(template: Manifest) -> None:
        template["spec"]["nodeSelector"] = select(template["spec"].get("nodeSelector") or {})

    sets = tuple(replace(each, node_selector=select(each.node_selector)) for each in queued.workload.pod_sets)
    if (
        top is None
        or top.facts is None
        or top.ref != queued.case.ref
        or not queued.would_get_quota(pod_sets=sets)
    ):
        return
    words = ", ".join(f"{key}={value}" for key, value in labels.items())
    step = follow_up_step_clause(queued.case, is_template=True)
    yield Remedy(
        kind=Fix.USE_OTHER_NODES,
        phrase=(f"if it can run on flavor {flavor}, select {words} in ", top.ref, *step),
        edits=template_edits(top, [role.path for role in top.facts.roles], rewrite),
        subjects=(top.ref.subject,),
        after=words,
    )


def _fewer_pods_remedies(
    queued: QueuedWorkload, short: Sequence[Sequence[ResourceGrade]]
) -> Iterator[Remedy]:
    if queued.top_level_part is None or len(sets := queued.workload.pod_sets) != 1 or not short:
        return
    count = sets[0].count
    most = max(min(count * each.most // each.request for each in one) for one in short)
    if most >= count:  # it is not too large for the whole quota, so only what is free now can be a reason
        most = max(min(count * each.free // each.request for each in one) for one in short)
    if (remedy := fewer_pods_remedy(queued.case, by=count - most)) is not None:
        yield remedy
