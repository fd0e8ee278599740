"""A ResourceQuota or a LimitRange refuses the PersistentVolumeClaims that are made for the missing Pods."""

from collections.abc import Iterator, Sequence
from typing import Final

from ganger.domain.kube.phrase import Phrase, Ref
from ganger.domain.kube.resources import to_quantity
from ganger.interpreting.admission.claims.volume_claims import default_storage_class_name
from ganger.interpreting.creation.quotas import hard_limits
from ganger.interpreting.findings.codes import Code
from ganger.interpreting.findings.finding import Finding, Remedy
from ganger.interpreting.workloads.creation.claim_limits import (
    NewClaims,
    claims_for_missing_pods,
    is_quota_on_claims,
    quota_needed_by_claims,
    quota_used_by_claims,
    violated_limit_range_bounds,
)
from ganger.interpreting.workloads.creation.missing_pods import spare_pod_count
from ganger.interpreting.workloads.read_kinds.policies import LIMIT_RANGE, RESOURCE_QUOTA
from ganger.why.case.case import Case
from ganger.why.checks.creation.limit_range import relax_bound_remedy
from ganger.why.checks.creation.resource_quota import (
    QUOTA_EXCEEDED,
    QuotaGap,
    raise_quotas_remedy,
    with_quota_rows,
)
from ganger.why.checks.creation.template_check import (
    CreationCheck,
    Objection,
    creation_refused_finding,
    pods_to_create,
)

_EFFECT: Final = ("the PersistentVolumeClaims of its Pods cannot be created",)


class VolumeClaimsRefusedCheck(CreationCheck):
    codes = (Code.CREATION_QUOTA_EXCEEDED, Code.CREATION_LIMIT_RANGE)

    def run(self, case: Case) -> Iterator[Finding]:
        roles = [
            pods
            for pods in pods_to_create(case).pods
            if any("ephemeral" in one for one in pods.spec.get("volumes") or ())
        ]
        default = (default_storage_class_name(case.trial().new_batch()) or "") if roles else ""
        claims = [
            each for pods in roles for each in claims_for_missing_pods(case.state, case.job, pods, default)
        ]
        if not claims:
            return
        quota_code, limit_range_code = self.codes
        if gaps := _quota_gaps(case, claims):
            objection = _objection_to_claims(QUOTA_EXCEEDED, raise_quotas_remedy(gaps))
            finding = creation_refused_finding(case, quota_code, None, [objection], None)
            yield with_quota_rows(finding, [gap.as_row() for gap in gaps])
        if objections := list(_limit_range_objections(case, claims)):
            yield creation_refused_finding(case, limit_range_code, None, objections, None)


def _objection_to_claims(cause: Phrase, remedy: Remedy) -> Objection:
    return Objection(cause, (remedy,), details=(_EFFECT,), states_effect=True)


def _quota_gaps(case: Case, claims: Sequence[NewClaims]) -> list[QuotaGap]:
    needed, gaps = quota_needed_by_claims(claims, spare_pod_count(case.job)), list[QuotaGap]()
    for quota in filter(is_quota_on_claims, case.objects(RESOURCE_QUOTA)):
        used = quota_used_by_claims((case.original or case).state, case.state, quota)
        ref = Ref(RESOURCE_QUOTA.name, case.ref.namespace, quota["metadata"]["name"])
        every = (
            QuotaGap(ref, name, hard, used[name], needed[name]) for name, hard in hard_limits(quota).items()
        )
        gaps += (gap for gap in every if gap.needed and gap.used + gap.needed > gap.hard)
    return gaps


def _limit_range_objections(case: Case, claims: Sequence[NewClaims]) -> Iterator[Objection]:
    for limit_range in case.objects(LIMIT_RANGE):
        ref = Ref(LIMIT_RANGE.name, case.ref.namespace, limit_range["metadata"]["name"])
        for volume, _, request in (each for each in claims if each.number > spare_pod_count(case.job)):
            for broken in violated_limit_range_bounds(request.size, limit_range):
                rule = "requires at least" if broken.rule == "min" else "allows at most"
                requests = f"volume {volume} requests {to_quantity(broken.resource, request.size)}"
                cause = (ref, f" {rule} {broken.bound} per claim, but {requests}")
                yield _objection_to_claims(cause, relax_bound_remedy(ref, broken))
