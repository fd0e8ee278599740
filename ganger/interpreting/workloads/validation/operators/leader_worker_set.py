"""Validates a LeaderWorkerSet. Source: LeaderWorkerSet 0.10, its CRD and leaderworkerset_webhook.go."""

from typing import Final

from ganger.domain.state.budgets import parse_percent
from ganger.interpreting.admission.budgets import int_or_percent_faults
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.readers.leader_worker_set import EXCLUSIVE_SUBGROUPS
from ganger.interpreting.workloads.validation.operators.field_checks import (
    NOT_NEGATIVE,
    POSITIVE,
    STRINGS,
    Schema,
    forbid_fields,
    job_name_faults,
    path_of,
    refuse_value,
    require_fields,
    require_one_of,
)

SPEC: Final[Schema] = {
    "leaderWorkerTemplate": {
        "persistentVolumeClaimRetentionPolicy": STRINGS,
        "restartPolicy": ("Default", "RecreateGroupOnPodRestart", "RecreateGroupAfterStart", "None"),
        "size": POSITIVE,
        "subGroupPolicy": {
            "subGroupPolicyType": ("LeaderWorker", "LeaderExcluded"),
            "subGroupSize": POSITIVE,
        },
    },
    "networkConfig": {"subdomainPolicy": ("Shared", "UniquePerReplica")},
    "replicas": NOT_NEGATIVE,
    "rolloutStrategy": {
        "rollingUpdateConfiguration": {"partition": NOT_NEGATIVE},
        "type": ("RollingUpdate",),
    },
    "startupPolicy": ("LeaderCreated", "LeaderReady"),
}


def webhook_faults(job: ManifestSection) -> Faults:
    yield from job_name_faults(job, 63)
    yield from _rollout_faults(job.at("spec"))
    group = job.at("spec", "leaderWorkerTemplate")
    if "subGroupPolicy" in group.fields:
        yield from _subgroup_faults(group.at("subGroupPolicy"), group.number("size", 1))
    else:
        yield from forbid_fields(
            job.at("metadata", "annotations"), EXCLUSIVE_SUBGROUPS, rule="needs subGroupPolicy.subGroupSize"
        )


def _subgroup_faults(policy: ManifestSection, size: int) -> Faults:
    subgroup_size = policy.number("subGroupSize", None)
    workers = size - 1
    if subgroup_size is None:
        yield from require_fields(policy, "subGroupSize")
    elif subgroup_size > size:
        yield refuse_value(policy, "subGroupSize", f"must not be greater than size ({size})")
    elif workers % subgroup_size and policy.text("subGroupPolicyType") == "LeaderExcluded":
        yield refuse_value(policy, "subGroupSize", f"must divide size - 1 ({workers}) with LeaderExcluded")
    elif workers % subgroup_size and size % subgroup_size:
        yield refuse_value(policy, "subGroupSize", f"must divide size ({size}) or size - 1")


def _rollout_faults(spec: ManifestSection) -> Faults:
    update = spec.at("rolloutStrategy", "rollingUpdateConfiguration")
    replicas = spec.number("replicas", 1)
    hundredths_of_groups = {}
    for name, default in (("maxUnavailable", 1), ("maxSurge", 0)):
        amount = update.fields.get(name, default)
        if type(amount) not in (int, str):
            return [refuse_value(update, name, "must be a whole number or a percentage")]
        if errors := int_or_percent_faults(path_of(update, name), amount):
            return errors
        if isinstance(amount, int):
            hundredths_of_groups[name] = amount * 100
        else:
            hundredths_of_groups[name] = parse_percent(amount) * replicas
    if replicas and hundredths_of_groups["maxUnavailable"] < 100 and not hundredths_of_groups["maxSurge"]:
        return [
            refuse_value(update, "maxUnavailable", "must come to at least one replica when maxSurge is 0")
        ]
    return []


def controller_faults(job: ManifestSection) -> Faults:
    """Yield the errors for which the API server refuses the job's StatefulSets."""
    retention = job.at("spec", "leaderWorkerTemplate", "persistentVolumeClaimRetentionPolicy")
    for name in ("whenDeleted", "whenScaled"):
        yield from require_one_of(retention, name, "Retain", "Delete")
