"""Who uses how much of the ResourceQuotas of a namespace, and which other jobs wait for them."""

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import islice
from typing import NamedTuple

from ganger.domain.creation.containers import Json
from ganger.domain.creation.quotas import POD_OBJECTS, Demand, is_in_scope, quota_amounts, usage_of
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.domain.state.objects import Pod
from ganger.history.lookup.jobs import all_jobs
from ganger.history.wait import MOST_LISTED
from ganger.why.case.case import Case
from ganger.why.checks.creation.template_check import is_held_before, to_create


class QuotaUse(NamedTuple):
    """What the `pods` of a State take of a quota, and what its status counts besides: `unseen`."""

    pods: list[tuple[Pod, dict[str, int]]]
    unseen: Counter[str]

    def total(self, *, staying: bool = False) -> Counter[str]:
        """With `staying`, what is left when the Pods that are being deleted have gone."""
        total = Counter(self.unseen)
        for pod, usage in self.pods:
            if not staying or pod.deletion is None:
                total.update(usage)
        return total


def uses_of(case: Case, quotas: Sequence[Json]) -> dict[str, QuotaUse]:
    """By the names of `quotas`.

    The API server goes by the status of a quota, which also counts Pods that were not read. On a copy of the
    cluster that part stays, and the rest follows the Pods of the copy.
    """
    now = case.once(_counted)
    before = now if case.original is None else case.original.once(_counted)
    uses = {}
    for quota in quotas:
        seen = QuotaUse(_in_scope(before, quota), Counter())
        unseen = Counter(quota_amounts((quota.get("status") or {}).get("used"))) - seen.total()
        pods = seen.pods
        if case.original is not None:
            pods = [each for each in _in_scope(now, quota) if each[0].deletion is None]
        uses[quota["metadata"]["name"]] = QuotaUse(pods, unseen)
    return uses


def _counted(case: Case) -> list[tuple[Pod, Json, dict[str, int]]]:
    prefix = f"{case.ref.namespace}/"
    pods = [pod for key, pod in case.state.pods.items() if key.startswith(prefix)]
    manifests = case.manifests_at([pod.manifest for pod in pods])
    specs = ((pod, manifests[pod.manifest]["spec"]) for pod in pods)
    return [(pod, spec, {POD_OBJECTS: 1} if _has_ended(case, pod) else usage_of(spec)) for pod, spec in specs]


def _has_ended(case: Case, pod: Pod) -> bool:
    """A Pod whose deletion is overdue counts as ended. Source: Kubernetes 1.34, QuotaV1Pod.

    That adds the grace period to the deletionTimestamp, which has it already.
    """
    return pod.terminal or (
        pod.deletion is not None and case.now > pod.deletion.at + 2 * pod.deletion.grace * SECOND
    )


def _in_scope(
    counted: Sequence[tuple[Pod, Json, dict[str, int]]], quota: Json
) -> list[tuple[Pod, dict[str, int]]]:
    return [(pod, usage) for pod, spec, usage in counted if is_in_scope(spec, quota)]


# The other jobs that wait for the ResourceQuotas of a namespace.
#
# A ResourceQuota has no queue: the controller that retries first gets the quota.


def demands_of(case: Case, quotas: Mapping[str, Json]) -> list[Demand]:
    """What the missing Pods of a job take of `quotas`, which are by name."""
    return [
        Demand(
            pods.role.number,
            {name: usage_of(pods.spec) for name, quota in quotas.items() if is_in_scope(pods.spec, quota)},
        )
        for pods in to_create(case).pods
    ]


def quota_rivals(case: Case) -> list[Ref]:
    """Return the first other jobs of the namespace whose controllers try to create Pods now."""
    own = {part.ref for part in case.job.parts}

    def creates_pods(other: Case) -> bool:
        if not other.job.missing or not own.isdisjoint(part.ref for part in other.job.parts):
            return False
        return not is_held_before(other, next(iter(to_create(other).refusals), None))

    others = (
        replace(case, ref=ref, level=0) for ref in all_jobs(case.cluster, case.state, case.ref.namespace)
    )
    return [each.ref for each in islice(filter(creates_pods, others), MOST_LISTED)]
