"""What an API server says to the manifest of a Job, or of a kind of apps/v1, that exists already.

The cluster's copy has only the kept fields, with defaults, and with what controllers have written. So the
kept fields of both are compared, with the same defaults. Source: Kubernetes 1.37, ValidateJobSpecUpdate.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from msgspec import json

from ganger.domain.admission import faults
from ganger.domain.admission.api_types.core import PodTemplateSpec
from ganger.domain.admission.api_types.go_types import WrongTypes
from ganger.domain.admission.claims.checks import Faults
from ganger.domain.errors import FieldError
from ganger.domain.kube.node_selectors import label_selector_of, selects
from ganger.domain.kube.quantities import parse_quantity
from ganger.domain.workloads.kept.declaration import ReadKind
from ganger.domain.workloads.queues.kueue.reading import QUEUE_LABEL
from ganger.domain.workloads.read_kinds.keeping import only
from ganger.domain.workloads.validation.batch_rules import (
    GENERATED_LABELS,
    INDEXED,
    NON_INDEXED,
)
from ganger.domain.workloads.validation.manifest_faults import refuse
from ganger.domain.workloads.validation.templates import pod_of

Json = Mapping[str, Any]

_RESIZES_SUSPENDED: Final = 36
"""The first minor version with the gate MutablePodResourcesForSuspendedJobs on by default."""
_PLACING: Final = ("nodeSelector", "tolerations", "schedulingGates")
"""Kueue writes them into the template of a Job that it admits."""


def as_updated(
    declared: ReadKind, manifest: dict[str, Any], stored: Json, minor: int
) -> tuple[dict[str, Any], list[str]]:
    """`manifest` as it replaces the `stored` object, and warnings.

    `minor` is the version of Kubernetes, or 0. Raises BadRequest if `manifest` changes an immutable field.
    """
    if declared.kind.group not in ("apps", "batch") or declared.kind.name == "CronJob":
        return manifest, []
    old = stored.get("spec")
    if not isinstance(old, dict) or (before := _template_of(old)) is None:
        return manifest, []
    new = only(json.decode(json.encode(manifest["spec"])), declared.kept["spec"], declared.annotations)
    if declared.kind.group == "apps":
        refuse(manifest, _set_faults(manifest["spec"], new, old, before))
        return manifest, []
    after = _template_of(new) or {}
    if old.get("suspend"):
        resizes = not 0 < minor < _RESIZES_SUSPENDED
        fixed = (_of_suspended(each, resizes=resizes) for each in (after, before))
        refuse(manifest, _job_faults(new, old, *fixed))
        if minor or _resources_of(after) == _resources_of(before):
            return manifest, []
        return manifest, [
            f"before Kubernetes 1.{_RESIZES_SUSPENDED}, a suspended Job cannot get other resources"
        ]
    if QUEUE_LABEL in (stored["metadata"].get("labels") or {}):
        for field in _PLACING:
            if field in before["spec"] and _is_part(after["spec"].get(field), before["spec"][field]):
                after["spec"][field] = before["spec"][field]
    refuse(manifest, _job_faults(new, old, after, before))
    warning = "this Job exists already: the API server refuses any change of its command, env or volumes"
    return {**manifest, "spec": {**manifest["spec"], "template": old["template"]}}, [warning]


def _is_part(part: Any, whole: Any) -> bool:
    if isinstance(part, dict):
        return bool(part.items() <= whole.items())
    return all(each in whole for each in part or ())


def _job_faults(new: Json, old: Json, after: Json, before: Json) -> Faults:
    completions = old.get("completions", None if "parallelism" in old else 1)
    is_elastic = new.get("completionMode") == INDEXED and new.get("completions") == new.get("parallelism", 1)
    if new.get("completions", completions) != completions and not is_elastic:
        yield _immutable("spec.completions", new["completions"])
    if (mode := new.get("completionMode", NON_INDEXED)) != old.get("completionMode", NON_INDEXED):
        yield _immutable("spec.completionMode", mode)
    for field in ("managedBy", "scheduling"):
        if field in new:
            for path, value in _differences(f"spec.{field}", new[field], old.get(field), stated=True):
                if not path.endswith(".gang.minCount"):
                    yield _immutable(path, value)
    for part, stated in (("metadata", True), ("spec", False)):
        found = _differences(
            f"spec.template.{part}", after.get(part, {}), before.get(part, {}), stated=stated
        )
        yield from (_immutable(path, value) for path, value in found)


def _set_faults(written: Json, new: Json, old: Json, before: Json) -> Faults:
    """The selector is not kept. But one that does not select the cluster's template is another one."""
    labels = before.get("metadata", {}).get("labels")
    if labels and not selects(label_selector_of(written["selector"]), labels):
        yield _immutable("spec.selector", written["selector"])
    if (policy := new.get("podManagementPolicy") or "OrderedReady") != (
        old.get("podManagementPolicy") or "OrderedReady"
    ):
        yield _immutable("spec.podManagementPolicy", policy)
    claims = [each.get("volumeClaimTemplates") or [] for each in (new, old)]
    for path, value in _differences("spec.volumeClaimTemplates", *claims, stated=True):
        yield _immutable(path, value)


def _immutable(path: str, value: Any) -> FieldError:
    rule = f"{faults.MUST_BE_IMMUTABLE}, and the object exists already: delete it first, or use another name"
    return faults.invalid(path, "..." if isinstance(value, dict | list) else value, rule)


def _template_of(spec: Json) -> dict[str, Any] | None:
    """The template with defaults, and without what is empty. None if it has no containers or wrong types."""
    try:
        pod = pod_of(PodTemplateSpec.read(spec.get("template")))
    except WrongTypes:
        return None
    asked = pod.asked
    asked.service_account_name, asked.service_account = (
        asked.service_account_name or asked.service_account,
        None,
    )
    asked.volumes = [  # other sources have defaults, and few of their fields are kept
        each for each in asked.volumes or () if each.persistent_volume_claim is not None
    ]
    labels = {key: value for key, value in (pod.meta.labels or {}).items() if key not in GENERATED_LABELS}
    template = {"metadata": {"labels": labels, "annotations": pod.meta.annotations}, "spec": asked.dump()}
    return _without_empty(template) if asked.containers else None


def _without_empty(value: Any) -> Any:
    if isinstance(value, list):
        return [_without_empty(each) for each in value]
    if not isinstance(value, dict):
        return value
    inner = {key: _without_empty(each) for key, each in value.items()}
    return {key: each for key, each in inner.items() if each}


def _of_suspended(template: Json, *, resizes: bool) -> Json:
    """The part of a template that is immutable also while its Job is suspended."""
    spec = {field: value for field, value in template["spec"].items() if field not in _PLACING}
    spec["affinity"] = {**spec.get("affinity", {}), "nodeAffinity": None}
    for field in ("containers", "initContainers") if resizes else ():
        spec[field] = [{**each, "resources": None} for each in spec.get(field, ())]
    return {"spec": _without_empty(spec)}


def _resources_of(template: Json) -> list[Any]:
    spec = template["spec"]
    return [each.get("resources") for each in (*spec["containers"], *spec.get("initContainers", ()))]


def _differences(path: str, new: Any, old: Any, *, stated: bool) -> Iterator[tuple[str, Any]]:
    """Where `new` is not `old`, with its value there. With `stated`, what it leaves out is no difference."""
    if isinstance(new, dict) and isinstance(old, dict):
        for field in sorted(new if stated else {*new, *old}):
            if field != "requests" or new.get("limits") == old.get("limits"):  # else they follow the limits
                yield from _differences(f"{path}.{field}", new.get(field), old.get(field), stated=stated)
    elif isinstance(new, list) and isinstance(old, list) and len(new) == len(old):
        for index, pair in enumerate(zip(new, old, strict=True)):
            yield from _differences(f"{path}[{index}]", *pair, stated=stated)
    elif new != old and not (".resources." in path and _are_equal_amounts(new, old)):
        yield path, new


def _are_equal_amounts(new: Any, old: Any) -> bool:
    try:
        return parse_quantity(str(new)) == parse_quantity(str(old))
    except ValueError:
        return False
