"""The usage of a namespace's ResourceQuotas by Pod, and the other jobs that wait for them."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from ganger.domain.creation.containers import Json
from ganger.domain.creation.quotas import (
    POD_OBJECTS,
    QuotaDemand,
    is_pod_in_quota_scope,
    parse_quota_amounts,
    pod_quota_usage,
)
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.state.objects import Pod
from ganger.history.lookup.jobs import all_jobs
from ganger.history.wait import MAX_LISTED_JOBS
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import is_creation_deferred, pods_to_create


class QuotaUse(NamedTuple):
    """The usage of a ResourceQuota by each known Pod, plus the rest that its status counts (`unseen`)."""

    pods: list[tuple[Pod, dict[str, int]]]
    unseen: Counter[str]

    def total(self, *, staying: bool = False) -> Counter[str]:
        """Return the total usage; with `staying`, without the Pods that are being deleted."""
        total = Counter(self.unseen)
        for pod, usage in self.pods:
            if not staying or pod.deletion is None:
                total.update(usage)
        return total


def usage_by_quota(case: Case, quotas: Sequence[Json]) -> dict[str, QuotaUse]:
    """Return the usage of each of `quotas`, by name.

    The API server uses a quota's status, which also counts Pods that ganger has not read. In a what-if, their
    usage stays fixed, and the usage of known Pods is recomputed.
    """
    now = case.cached(_pod_usages_in_namespace)
    before = now if case.original is None else case.original.cached(_pod_usages_in_namespace)
    uses = {}
    for quota in quotas:
        seen = QuotaUse(_pod_usages_in_scope(before, quota), Counter())
        unseen = Counter(parse_quota_amounts((quota.get("status") or {}).get("used"))) - seen.total()
        pods = seen.pods
        if case.original is not None:
            pods = [each for each in _pod_usages_in_scope(now, quota) if each[0].deletion is None]
        uses[quota["metadata"]["name"]] = QuotaUse(pods, unseen)
    return uses


def _pod_usages_in_namespace(case: Case) -> list[tuple[Pod, Json, dict[str, int]]]:
    prefix = f"{case.ref.namespace}/"
    pods = [pod for key, pod in case.state.pods.items() if key.startswith(prefix)]
    manifests = case.manifests_at([pod.manifest for pod in pods])
    specs = ((pod, manifests[pod.manifest]["spec"]) for pod in pods)
    return [
        (pod, spec, {POD_OBJECTS: 1} if _has_ended_for_quota(case, pod) else pod_quota_usage(spec))
        for pod, spec in specs
    ]


def _has_ended_for_quota(case: Case, pod: Pod) -> bool:
    """Return True if `pod` has ended, or its deletion is overdue. Source: Kubernetes 1.34, QuotaV1Pod.

    The grace period counts twice: Kubernetes adds it to the deletionTimestamp, which already includes it.
    """
    return pod.terminal or (
        pod.deletion is not None and case.now > pod.deletion.at + 2 * pod.deletion.grace * SECOND
    )


def _pod_usages_in_scope(
    counted: Sequence[tuple[Pod, Json, dict[str, int]]], quota: Json
) -> list[tuple[Pod, dict[str, int]]]:
    return [(pod, usage) for pod, spec, usage in counted if is_pod_in_quota_scope(spec, quota)]


# The other jobs that wait for the ResourceQuotas of a namespace.
#
# A ResourceQuota has no queue: the controller that retries first gets the quota.


def missing_pod_quota_demands(case: Case, quotas: Mapping[str, Json]) -> list[QuotaDemand]:
    """Return for each role how much its missing Pods take of `quotas`, which are keyed by name."""
    return [
        QuotaDemand(
            pods.role.number,
            {
                name: pod_quota_usage(pods.spec)
                for name, quota in quotas.items()
                if is_pod_in_quota_scope(pods.spec, quota)
            },
        )
        for pods in pods_to_create(case).pods
    ]


def other_jobs_creating_pods(case: Case) -> list[Ref]:
    """Return a limited list of the namespace's other jobs whose controllers are trying to create Pods."""
    own = {part.ref for part in case.job.parts}

    def creates_pods(other: Case) -> bool:
        if not other.job.missing or not own.isdisjoint(part.ref for part in other.job.parts):
            return False
        return not is_creation_deferred(other, next(iter(pods_to_create(other).refusals), None))

    others = (
        replace(case, ref=ref, level=0) for ref in all_jobs(case.cluster, case.state, case.ref.namespace)
    )
    return [each.ref for each in islice(filter(creates_pods, others), MAX_LISTED_JOBS)]
