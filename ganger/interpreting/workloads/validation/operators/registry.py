"""Applies the rules of its operator to a submitted job, and to the jobs that it wraps."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from ganger.domain.errors import FieldError
from ganger.interpreting.admission.api_types.go_types import to_plain_json
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.jobs.unchecked_fields import UNCHECKED
from ganger.interpreting.workloads.validation.manifest_faults import (
    embedded_objects,
    raise_if_invalid,
)
from ganger.interpreting.workloads.validation.operators import (
    job_set,
    job_set_scheduling,
    leader_worker_set,
    leader_worker_set_scheduling,
    ray_cluster,
    ray_job,
    ray_service,
    training_runtime,
)
from ganger.interpreting.workloads.validation.operators.field_checks import STRINGS, Schema, schema_faults
from ganger.interpreting.workloads.validation.operators.replicated_job_scheduling import JOB_SET_SPEC


class _OperatorRules(NamedTuple):
    """The rules for one kind. The functions get only a job whose fields have the types of the schema."""

    operator: str
    spec_schema: Schema
    controller_faults: Callable[[ManifestSection], Faults] | None = None
    doubts: Callable[[ManifestSection], Iterable[str]] | None = None
    webhook_faults: Callable[[ManifestSection], Faults] | None = None
    update_faults: Callable[[ManifestSection, ManifestSection], Faults] | None = None


_KUBERAY: Final = "KubeRay 1.7"
_JOB_SET: Final = "jobset.x-k8s.io/v1alpha2/JobSet"
_LEADER_WORKER_SET: Final = "leaderworkerset.x-k8s.io/v1/LeaderWorkerSet"
_RULES: Final = {
    "ray.io/v1/RayCluster": _OperatorRules(
        _KUBERAY, ray_cluster.SPEC, ray_cluster.controller_faults, ray_cluster.doubts
    ),
    "ray.io/v1/RayJob": _OperatorRules(_KUBERAY, ray_job.SPEC, ray_job.controller_faults, ray_cluster.doubts),
    "ray.io/v1/RayService": _OperatorRules(
        _KUBERAY, ray_service.SPEC, ray_service.controller_faults, ray_cluster.doubts
    ),
    _JOB_SET: _OperatorRules("JobSet", job_set.SPEC, webhook_faults=job_set.webhook_faults),
    _LEADER_WORKER_SET: _OperatorRules(
        "LeaderWorkerSet 0.10",
        leader_worker_set.SPEC,
        leader_worker_set.controller_faults,
        webhook_faults=leader_worker_set.webhook_faults,
    ),
}
_RUNTIME_RULES: Final = _OperatorRules(
    training_runtime.OPERATOR, training_runtime.SPEC, webhook_faults=training_runtime.webhook_faults
)
_SCHEDULING_RULES: Final = {
    _JOB_SET: _OperatorRules(
        job_set_scheduling.OPERATOR,
        JOB_SET_SPEC,
        webhook_faults=job_set_scheduling.webhook_faults,
        update_faults=job_set_scheduling.update_faults,
    ),
    _LEADER_WORKER_SET: _OperatorRules(
        leader_worker_set_scheduling.OPERATOR,
        leader_worker_set_scheduling.SPEC,
        webhook_faults=leader_worker_set_scheduling.webhook_faults,
        update_faults=leader_worker_set_scheduling.update_faults,
    ),
    "trainer.kubeflow.org/v1alpha1/ClusterTrainingRuntime": _RUNTIME_RULES,
    "trainer.kubeflow.org/v1alpha1/TrainingRuntime": _RUNTIME_RULES,
}
"""The rules for `spec.scheduling`, which come from later releases of the operators than `_RULES`."""
_METADATA: Final[Schema] = {"name": str, "annotations": STRINGS, "labels": STRINGS, "ownerReferences": [dict]}


def raise_if_operator_refuses(manifest: Mapping[str, Any], *, is_accepted: bool, is_running: bool) -> None:
    """Raise BadRequest if a job, whose Pod templates are valid, breaks a rule of its operator.

    If it passed a dry run (`is_accepted`), the cluster's own CRD and webhook have judged it.
    A dry run asks no controller, and does not judge wrapped jobs.
    If the job `is_running`, the rules of its controller are left to `check_update_of_running_job`.
    """
    for job, rules in _jobs_with_rules(manifest):
        hint = f" (by the rules of {rules.operator})"
        is_judged = is_accepted and not job.path
        errors = schema_faults(job.fields, {"metadata": _METADATA, "spec": rules.spec_schema}, job.path)
        if is_judged:
            errors = (each for each in errors if each.reason != "FieldValueNotSupported")
        raise_if_invalid(manifest, errors, hint)
        if rules.controller_faults is not None and not is_running:
            raise_if_invalid(manifest, rules.controller_faults(job), hint)
        if rules.webhook_faults is not None and not is_judged:
            raise_if_invalid(manifest, rules.webhook_faults(job), hint)


def check_update_of_running_job(
    manifest: Mapping[str, Any],
    before: Mapping[str, Any],
    after: Mapping[str, Any],
    *,
    is_accepted: bool = False,
) -> list[str]:
    """Raise BadRequest for a fault that the update adds, and return a warning for each other fault.

    An older controller may have accepted those. `before` and `after` have only the fields that a log stores.
    A change of an immutable field is refused too, unless the update passed a dry run (`is_accepted`).
    """
    if not is_accepted:
        _raise_if_scheduling_is_immutable(manifest, before, after)
    if not (found := _controller_faults(manifest)):
        return []
    added = _controller_faults(after).keys() - _controller_faults(before).keys()
    warnings = []
    for fault, operator in found.items():
        if fault in added:
            raise_if_invalid(manifest, [fault], f" (by the rules of {operator})")
        warnings.append(f"the job is already running, but {operator} would reject this manifest: {fault}")
    return warnings


def _raise_if_scheduling_is_immutable(
    manifest: Mapping[str, Any], before: Mapping[str, Any], after: Mapping[str, Any]
) -> None:
    rules = _SCHEDULING_RULES.get(_versioned_kind(manifest))
    if rules is None or rules.update_faults is None:
        return
    if any(path.startswith("spec.scheduling") for path in before.get(UNCHECKED) or ()):
        return  # the log does not have the old value
    errors = rules.update_faults(ManifestSection(before), ManifestSection(after))
    raise_if_invalid(manifest, errors, f" (by the rules of {rules.operator})")


def _controller_faults(manifest: Mapping[str, Any]) -> dict[FieldError, str]:
    """Return each fault that a controller finds, with the name of its operator."""
    return {
        fault: rules.operator
        for job, rules in _jobs_with_rules(manifest)
        if rules.controller_faults is not None
        for fault in rules.controller_faults(job)
    }


def operator_doubts(manifest: Mapping[str, Any]) -> Iterator[str]:
    """Yield a clause for each value of a validated job that its operator may refuse in some clusters."""
    for job, rules in _jobs_with_rules(manifest):
        if rules.doubts is not None:
            yield from rules.doubts(job)


def _jobs_with_rules(manifest: Mapping[str, Any]) -> Iterator[tuple[ManifestSection, _OperatorRules]]:
    for path, job in embedded_objects(manifest):
        for rules_by_kind in (_RULES, _SCHEDULING_RULES):
            if (rules := rules_by_kind.get(_versioned_kind(job))) is not None:
                yield ManifestSection(to_plain_json(job), path), rules


def _versioned_kind(job: Mapping[str, Any]) -> str:
    return f"{job.get('apiVersion')}/{job.get('kind')}"
