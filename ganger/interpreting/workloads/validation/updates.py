"""Validates an update of a Job, a CronJob, or a kind of apps/v1, as an API server does.

The cluster's copy is trimmed, with defaults, and with what controllers have written. So the
trimmed forms of both are compared, with the same defaults. Source: Kubernetes 1.37, ValidateJobSpecUpdate.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec import json

from ganger.domain.errors import FieldError
from ganger.domain.kube.node_selectors import parse_selector, selects_labels
from ganger.domain.kube.quantities import parse_quantity
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types.core import PodTemplateSpec
from ganger.interpreting.admission.api_types.go_types import WrongTypes
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.workloads.jobs.manifests import ManifestSection
from ganger.interpreting.workloads.queues.kueue.reading import QUEUE_LABEL
from ganger.interpreting.workloads.read_kinds.field_selection import select_fields
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.interpreting.workloads.validation.batch import CronJobSpec, JobSpec
from ganger.interpreting.workloads.validation.batch_rules import (
    GENERATED_LABELS,
    INDEXED,
    NON_INDEXED,
)
from ganger.interpreting.workloads.validation.manifest_faults import raise_if_invalid
from ganger.interpreting.workloads.validation.scheduling_blocks import scheduling_update_faults
from ganger.interpreting.workloads.validation.templates import pod_from_template

Json = Mapping[str, Any]

_RESIZE_MINOR: Final = 36
"""The first minor version with the gate MutablePodResourcesForSuspendedJobs on by default."""
_PLACEMENT_FIELDS: Final = ("nodeSelector", "tolerations", "schedulingGates")
"""The fields that Kueue writes into the template of a Job that it admits."""


def validate_update(
    declared: ReadKind, manifest: dict[str, Any], stored: Json, minor: int
) -> tuple[dict[str, Any], list[str]]:
    """Validate an update of `stored` to `manifest`; return the manifest to store, and warnings.

    `minor` is the version of Kubernetes, or 0. Raises BadRequest if `manifest` changes an immutable field.
    """
    if declared.kind.group not in ("apps", "batch"):
        return manifest, []
    old = stored.get("spec")
    if not isinstance(old, dict) or _is_mistyped_batch_spec(declared, old):
        return manifest, []
    new = select_fields(
        json.decode(json.encode(manifest["spec"])), declared.kept["spec"], declared.annotations
    )
    if declared.kind.name == "CronJob":
        raise_if_invalid(manifest, _cron_job_update_faults(new, old))
        return manifest, []
    if (before := _normalized_template(old)) is None:
        return manifest, []
    if declared.kind.group == "apps":
        raise_if_invalid(manifest, _apps_update_faults(manifest["spec"], new, old, before))
        return manifest, []
    after = _normalized_template(new) or {}
    if old.get("suspend"):
        resizes = not 0 < minor < _RESIZE_MINOR
        fixed = (_part_immutable_while_suspended(each, resizes=resizes) for each in (after, before))
        raise_if_invalid(manifest, _job_update_faults(new, old, *fixed))
        if minor or _container_resources(after) == _container_resources(before):
            return manifest, []
        return manifest, [f"before Kubernetes 1.{_RESIZE_MINOR}, a suspended Job cannot get other resources"]
    if QUEUE_LABEL in (stored["metadata"].get("labels") or {}):
        for field in _PLACEMENT_FIELDS:
            if field in before["spec"] and _is_subset(after["spec"].get(field), before["spec"][field]):
                after["spec"][field] = before["spec"][field]
    raise_if_invalid(manifest, _job_update_faults(new, old, after, before))
    warning = "this Job exists already: the API server refuses any change of its command, env or volumes"
    return {**manifest, "spec": {**manifest["spec"], "template": old["template"]}}, [warning]


def _is_mistyped_batch_spec(declared: ReadKind, spec: Json) -> bool:
    """Whether the stored spec of a Job or a CronJob cannot be compared, as in a hand-written dump."""
    if declared.kind.group != "batch":
        return False
    try:
        (CronJobSpec if declared.kind.name == "CronJob" else JobSpec).read(spec)
    except WrongTypes:
        return True
    return False


def _is_subset(part: Any, whole: Any) -> bool:
    if isinstance(part, dict):
        return bool(part.items() <= whole.items())
    return all(each in whole for each in part or ())


def _job_update_faults(new: Json, old: Json, after: Json, before: Json) -> Faults:
    completions = old.get("completions", None if "parallelism" in old else 1)
    is_elastic = new.get("completionMode") == INDEXED and new.get("completions") == new.get("parallelism", 1)
    if new.get("completions", completions) != completions and not is_elastic:
        yield _immutable_field_error("spec.completions", new["completions"])
    if (mode := new.get("completionMode", NON_INDEXED)) != old.get("completionMode", NON_INDEXED):
        yield _immutable_field_error("spec.completionMode", mode)
    if "managedBy" in new and new["managedBy"] != old.get("managedBy"):
        yield _immutable_field_error("spec.managedBy", new["managedBy"])
    yield from scheduling_update_faults(new.get("scheduling"), old.get("scheduling"), "spec.scheduling")
    for part, stated in (("metadata", True), ("spec", False)):
        found = _changed_paths_and_values(
            f"spec.template.{part}", after.get(part, {}), before.get(part, {}), stated=stated
        )
        yield from (_immutable_field_error(path, value) for path, value in found)


def _cron_job_update_faults(new: Json, old: Json) -> Faults:
    after, before = (ManifestSection(spec).at("jobTemplate", "spec").fields for spec in (new, old))
    path = "spec.jobTemplate.spec.scheduling"
    return scheduling_update_faults(
        after.get("scheduling"), before.get("scheduling"), path, may_switch_policy=True
    )


def _apps_update_faults(written: Json, new: Json, old: Json, before: Json) -> Faults:
    """Yield the changes of immutable fields.

    The old selector is trimmed, so a selector counts as changed if it does not select the old template.
    """
    labels = before.get("metadata", {}).get("labels")
    if labels and not selects_labels(parse_selector(written["selector"]), labels):
        yield _immutable_field_error("spec.selector", written["selector"])
    if (policy := new.get("podManagementPolicy") or "OrderedReady") != (
        old.get("podManagementPolicy") or "OrderedReady"
    ):
        yield _immutable_field_error("spec.podManagementPolicy", policy)
    claims = [each.get("volumeClaimTemplates") or [] for each in (new, old)]
    for path, value in _changed_paths_and_values("spec.volumeClaimTemplates", *claims, stated=True):
        yield _immutable_field_error(path, value)


def _immutable_field_error(path: str, value: Any) -> FieldError:
    rule = f"{faults.MUST_BE_IMMUTABLE}, and the object exists already: delete it first, or use another name"
    return faults.invalid(path, "..." if isinstance(value, dict | list) else value, rule)


def _normalized_template(spec: Json) -> dict[str, Any] | None:
    """Return the Pod template with defaults and no empty values; None if mistyped or without containers."""
    try:
        pod = pod_from_template(PodTemplateSpec.read(spec.get("template")))
    except WrongTypes:
        return None
    pod_spec = pod.ensured_spec
    pod_spec.service_account_name, pod_spec.service_account = (
        pod_spec.service_account_name or pod_spec.service_account,
        None,
    )
    pod_spec.volumes = [  # other sources have defaults, and most of their fields are trimmed
        each for each in pod_spec.volumes or () if each.persistent_volume_claim is not None
    ]
    labels = {key: value for key, value in (pod.meta.labels or {}).items() if key not in GENERATED_LABELS}
    template = {"metadata": {"labels": labels, "annotations": pod.meta.annotations}, "spec": pod_spec.dump()}
    return _drop_empty_values(template) if pod_spec.containers else None


def _drop_empty_values(value: Any) -> Any:
    if isinstance(value, list):
        return [_drop_empty_values(each) for each in value]
    if not isinstance(value, dict):
        return value
    inner = {key: _drop_empty_values(each) for key, each in value.items()}
    return {key: each for key, each in inner.items() if each}


def _part_immutable_while_suspended(template: Json, *, resizes: bool) -> Json:
    """The part of a template that is immutable also while its Job is suspended."""
    spec = {field: value for field, value in template["spec"].items() if field not in _PLACEMENT_FIELDS}
    spec["affinity"] = {**spec.get("affinity", {}), "nodeAffinity": None}
    for field in ("containers", "initContainers") if resizes else ():
        spec[field] = [{**each, "resources": None} for each in spec.get(field, ())]
    return {"spec": _drop_empty_values(spec)}


def _container_resources(template: Json) -> list[Any]:
    spec = template["spec"]
    return [each.get("resources") for each in (*spec["containers"], *spec.get("initContainers", ()))]


def _changed_paths_and_values(path: str, new: Any, old: Any, *, stated: bool) -> Iterator[tuple[str, Any]]:
    """Yield the path and new value of each changed field. If `stated`, removed fields are ignored."""
    if isinstance(new, dict) and isinstance(old, dict):
        for field in sorted(new if stated else {*new, *old}):
            if field != "requests" or new.get("limits") == old.get("limits"):  # else they follow the limits
                yield from _changed_paths_and_values(
                    f"{path}.{field}", new.get(field), old.get(field), stated=stated
                )
    elif isinstance(new, list) and isinstance(old, list) and len(new) == len(old):
        for index, pair in enumerate(zip(new, old, strict=True)):
            yield from _changed_paths_and_values(f"{path}[{index}]", *pair, stated=stated)
    elif new != old and not (".resources." in path and _are_equal_quantities(new, old)):
        yield path, new


def _are_equal_quantities(new: Any, old: Any) -> bool:
    try:
        return parse_quantity(str(new)) == parse_quantity(str(old))
    except ValueError:
        return False
