"""The usage of a namespace's ResourceQuotas by Pod, and the other jobs that wait for them."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import islice
from operator import is_
from typing import Final, NamedTuple

from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.objects import Pod
from ganger.history.lookup.jobs import all_jobs
from ganger.history.wait import MAX_LISTED_JOBS
from ganger.interpreting.creation.containers import Json
from ganger.interpreting.creation.quotas import (
    POD_OBJECTS,
    QuotaDemand,
    is_pod_in_quota_scope,
    parse_quota_amounts,
    pod_quota_usage,
)
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import is_creation_deferred, pods_to_create


class QuotaUse(NamedTuple):
    """A quota's usage by each known Pod, their sum, and the rest that its status counts (`unseen`)."""

    pods: list[tuple[Pod, dict[str, int]]]
    seen: Counter[str]
    unseen: Counter[str]

    def total(self, *, staying: bool = False) -> Counter[str]:
        """Return the total usage; with `staying`, without the Pods that are being deleted."""
        leaving = (Counter(usage) for pod, usage in self.pods if pod.deletion is not None) if staying else ()
        return self.seen + self.unseen - sum(leaving, Counter[str]())


_NO_USE: Final = QuotaUse([], Counter(), Counter())


def usage_by_quota(case: Case, quotas: Sequence[Json]) -> dict[str, QuotaUse]:
    """Return the usage of each of `quotas`, by name.

    The API server uses a quota's status, which also counts Pods that ganger has not read. In a what-if, their
    usage stays fixed, and the usage of known Pods is recomputed.
    """
    uses = {}
    for quota in quotas:
        now = before = _usage_of_known_pods(case.original or case, quota, with_deleted=True)
        if case.original is not None:
            now = _usage_of_known_pods(case, quota, with_deleted=False)
        used = Counter(parse_quota_amounts((quota.get("status") or {}).get("used")))
        uses[quota["metadata"]["name"]] = now._replace(unseen=used - before.seen)
    return uses


def _usage_of_known_pods(case: Case, quota: Json, *, with_deleted: bool) -> QuotaUse:
    """Return the usage by the Pods in a quota's scope.

    `whatif` asks after adding the Pods of each job. So a fork remembers its last result, and adds to it.
    """
    key = _usage_of_known_pods, case.ref.namespace, canonical_json(quota.get("spec")), with_deleted
    last: list[tuple[list[Pod], QuotaUse]] = (
        case.cached(lambda _: [], key) if case.forked_at is None else case.state.cached(key, case.now, list)
    )
    records, prefix = list(case.state.pods.values()), f"{case.ref.namespace}/"
    counted, use = last[0] if last else ([], _NO_USE)
    if len(counted) > len(records) or not all(map(is_, counted, records, strict=False)):
        counted, use = [], _NO_USE
    new = [
        pod
        for pod in records[len(counted) :]
        if pod.key.startswith(prefix) and (with_deleted or not pod.deletion)
    ]
    manifests, use = (
        case.manifests_at([pod.manifest for pod in new]),
        use._replace(pods=[*use.pods], seen=use.seen.copy()),
    )
    for pod in new:
        if is_pod_in_quota_scope(spec := manifests[pod.manifest]["spec"], quota):
            usage = {POD_OBJECTS: 1} if _has_ended_for_quota(case, pod) else pod_quota_usage(spec)
            use.pods.append((pod, usage))
            use.seen.update(usage)
    last[:] = [(records, use)]
    return use


def _has_ended_for_quota(case: Case, pod: Pod) -> bool:
    """Return True if `pod` has ended, or its deletion is overdue. Source: Kubernetes 1.34, QuotaV1Pod.

    The grace period counts twice: Kubernetes adds it to the deletionTimestamp, which already includes it.
    """
    return pod.terminal or (
        pod.deletion is not None and case.now > pod.deletion.at + 2 * pod.deletion.grace * SECOND
    )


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
