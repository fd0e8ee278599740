"""Finds what stops a Workload whatever the quota, and what leads to "cannot tell"."""

from collections.abc import Iterator

from ganger.domain.kube.node_selectors import selects_labels
from ganger.interpreting.quota.answers import QueueStop
from ganger.interpreting.quota.objects import ClusterQueue, KueueWorkload, QuotaObjects
from ganger.interpreting.quota.tree import QuotaTree

_HOLD_POLICIES = ("Hold", "HoldAndDrain")
_NAME_LABEL = "kubernetes.io/metadata.name"
_POLICIES = {
    "queueing_strategy": ("queueingStrategy", ("BestEffortFIFO", "StrictFIFO")),
    "when_can_borrow": ("flavorFungibility.whenCanBorrow", ("MayStopSearch", "TryNextFlavor")),
    "when_can_preempt": ("flavorFungibility.whenCanPreempt", ("MayStopSearch", "TryNextFlavor")),
    "preference": ("flavorFungibility.preference", ("BorrowingOverPreemption", "PreemptionOverBorrowing")),
    "within_cluster_queue": (
        "preemption.withinClusterQueue",
        ("Never", "LowerPriority", "LowerOrNewerEqualPriority"),
    ),
    "reclaim_within_cohort": ("preemption.reclaimWithinCohort", ("Never", "LowerPriority", "Any")),
    "borrow_within_cohort": ("preemption.borrowWithinCohort.policy", ("Never", "LowerPriority")),
    "admission_mode": (
        "admissionScope.admissionMode",
        ("NoAdmissionFairSharing", "UsageBasedAdmissionFairSharing"),
    ),
}


def cluster_queue_of(objects: QuotaObjects, workload: KueueWorkload) -> ClusterQueue | None:
    local = objects.local_queues.get(f"{workload.namespace}/{workload.queue}")
    return objects.cluster_queues.get(local.cluster_queue) if local else None


def workload_stop_reasons(objects: QuotaObjects, workload: KueueWorkload) -> Iterator[QueueStop]:
    """Yield the reasons in the Workload's own spec and status that bar its admission despite free quota."""
    if workload.finished:
        yield QueueStop("finished", "Workload", workload.key)
    if not workload.active:
        yield QueueStop("deactivated", "Workload", workload.key, "spec.active", "false")
    if workload.kept_out:
        yield QueueStop("keptOut", "Workload", workload.key, *workload.kept_out)
    for name, state in sorted(workload.checks.items()):
        if state in ("Retry", "Rejected"):
            yield QueueStop("checkRefused", "AdmissionCheck", name, "state", state)
    if not workload.reservation and (workload.requeue_at_us or 0) > objects.now_us:
        yield QueueStop("backoff", "Workload", workload.key, "status.requeueState.requeueAt")


def local_queue_stop_reasons(objects: QuotaObjects, workload: KueueWorkload) -> Iterator[QueueStop]:
    """Yield admission blockers: a missing or stopped LocalQueue, no ClusterQueue, an unselected namespace."""
    key = f"{workload.namespace}/{workload.queue}"
    if (local := objects.local_queues.get(key)) is None:
        yield _missing_object_reason(objects, "LocalQueue", key)
        return
    yield from _stop_policy_reasons("LocalQueue", key, local.stop_policy)
    if (queue := objects.cluster_queues.get(local.cluster_queue)) is None:
        yield _missing_object_reason(objects, "ClusterQueue", local.cluster_queue)
        return
    labels, selector = objects.namespaces.get(local.namespace), queue.namespace_selector
    if labels is None and any(one.key != _NAME_LABEL for one in selector or ()):
        yield QueueStop("unread", "Namespace", local.namespace)
    elif not selects_labels(selector, {**(labels or {}), _NAME_LABEL: local.namespace}):
        yield QueueStop("namespaceNotSelected", "ClusterQueue", queue.name, "spec.namespaceSelector")


def cluster_queue_stop_reasons(tree: QuotaTree, queue: ClusterQueue) -> Iterator[QueueStop]:
    """Yield the reasons why a ClusterQueue admits nothing. Kueue calls it inactive if one is certain."""
    objects = tree.objects
    yield from _stop_policy_reasons("ClusterQueue", queue.name, queue.stop_policy)
    for flavor in dict.fromkeys(flavor for group in queue.groups for flavor in group.flavors):
        if flavor not in objects.flavors:
            yield _missing_object_reason(objects, "ResourceFlavor", flavor)
    for check in sorted(queue.checks):
        if check not in objects.checks:
            yield _missing_object_reason(objects, "AdmissionCheck", check)
        elif not objects.checks[check]:
            yield QueueStop("checkInactive", "AdmissionCheck", check)
    root = tree.path_to_root(queue.node)[-1]
    if root.kind == "Cohort" and root.name not in objects.cohorts and "Cohort" in objects.unread:
        yield QueueStop("unread", "Cohort", root.name)  # It may have quota, limits and a parent.
    if cycle := tree.cohort_cycle(queue.node):
        yield QueueStop("cycle", "Cohort", cycle[0], "spec.parentName", " > ".join((*cycle, cycle[0])))
    for attribute, (field, known) in _POLICIES.items():
        if (value := getattr(queue, attribute)) not in known:
            yield QueueStop("unknownPolicy", "ClusterQueue", queue.name, f"spec.{field}", value)


def due_eviction_reason(objects: QuotaObjects, workload: KueueWorkload) -> str | None:
    """Return why Kueue must evict a Workload that has quota, preemption aside; None if it need not."""
    if workload.reservation is None or workload.finished:
        return None
    if not workload.active or "Rejected" in workload.checks.values():
        return "Deactivated"
    if "Retry" in workload.checks.values():
        return "AdmissionCheck"
    local = objects.local_queues.get(f"{workload.namespace}/{workload.queue}")
    if local and local.stop_policy == "HoldAndDrain":
        return "LocalQueueStopped"
    queue = objects.cluster_queues.get(workload.reservation.cluster_queue)
    return "ClusterQueueStopped" if queue and queue.stop_policy == "HoldAndDrain" else None


def _stop_policy_reasons(kind: str, name: str, policy: str) -> Iterator[QueueStop]:
    if policy != "None":
        yield QueueStop(
            "held" if policy in _HOLD_POLICIES else "unknownPolicy", kind, name, "spec.stopPolicy", policy
        )


def _missing_object_reason(objects: QuotaObjects, kind: str, name: str) -> QueueStop:
    return QueueStop("unread" if kind in objects.unread else "missing", kind, name)
