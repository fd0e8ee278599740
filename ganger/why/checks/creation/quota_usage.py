"""Who uses how much of the ResourceQuotas of a namespace."""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from ganger.domain.creation.containers import Json
from ganger.domain.creation.quotas import POD_OBJECTS, is_in_scope, quota_amounts, usage_of
from ganger.domain.kube.times import SECOND
from ganger.domain.state.objects import Pod
from ganger.why.case.case import Case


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
