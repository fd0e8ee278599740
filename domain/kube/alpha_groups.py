"""The gangs of Kubernetes 1.35 (`v1alpha1`) and 1.36 (`v1alpha2`), as objects of today's API.

1.35 has no PodGroup. A Pod's `workloadRef` names a Workload, one of its `podGroups` and a replica key, and
each such triple is a gang. ganger makes a PodGroup for it. Sources: k8s.io/api 0.35 and 0.36; KEP-4671.
"""

import hashlib
from collections.abc import Mapping
from typing import Any, Final

import msgspec

from ganger.domain.errors import BadRequest
from ganger.domain.kube.kinds import POD_GROUP, WORKLOAD, Kind

VERSION_ANNOTATION: Final = "ganger.dev/api-version"
"""Annotation: the alpha version in which a PodGroup or a Workload was written."""

V1ALPHA1: Final = "v1alpha1"
V1ALPHA2: Final = "v1alpha2"
ALPHA_VERSIONS: Final = (V1ALPHA1, V1ALPHA2)
WORKLOAD_OF_PODS_VERSION: Final = f"{WORKLOAD.group}/{V1ALPHA1}"
"""The `apiVersion` of a Workload that Pods name."""

_MODES: Final = {"Pod": "single", "PodGroup": "all"}
_LONGEST_NAME: Final = 253


class WorkloadRef(msgspec.Struct, frozen=True, rename="camel", omit_defaults=True, gc=False):
    """The `workloadRef` of a Pod."""

    name: str
    pod_group: str
    pod_group_replica_key: str = ""

    @property
    def group_name(self) -> str:
        """The name of its PodGroup: `train.workers`, or with a replica key `train.workers.0`.

        If the Workload's name has dots or the result is too long, a hash is appended to make it unique.
        """
        parts = (self.name, self.pod_group, self.pod_group_replica_key)
        name = ".".join(filter(None, parts))
        if "." not in self.name and len(name) <= _LONGEST_NAME:
            return name
        digest = hashlib.sha256("/".join(parts).encode()).hexdigest()[:8]
        return f"{name[: _LONGEST_NAME - len(digest) - 1].rstrip('.-')}-{digest}"


def workload_ref_of(pod: Mapping[str, Any]) -> WorkloadRef | None:
    """Return the `workloadRef` in a Pod's stored manifest, or None."""
    reference = pod["spec"].get("workloadRef")
    return msgspec.convert(reference, WorkloadRef) if reference else None


def alpha_version_of(annotations: Mapping[str, str] | None) -> str | None:
    """Return the alpha API version in which an object was submitted, from its annotations, or None."""
    version = (annotations or {}).get(VERSION_ANNOTATION)
    return version if version in ALPHA_VERSIONS else None


def group_from_template(workload: Mapping[str, Any], name: str, template: str) -> dict[str, Any] | None:
    """Build a PodGroup manifest from a v1alpha1 Workload's template; None if there is no such template."""
    metadata = workload["metadata"]
    templates = workload.get("spec", {}).get("podGroupTemplates", ())
    found = next((each for each in templates if each.get("name") == template), None)
    if found is None or alpha_version_of(metadata.get("annotations")) != V1ALPHA1:
        return None
    return {
        "apiVersion": POD_GROUP.api_version,
        "kind": POD_GROUP.name,
        "metadata": {
            "name": name,
            "namespace": metadata["namespace"],
            "annotations": {VERSION_ANNOTATION: V1ALPHA1},
        },
        "spec": {
            "workloadRef": {"workloadName": metadata["name"], "templateName": template},
            "schedulingPolicy": found.get("schedulingPolicy", {}),
        },
    }


def to_stored_version(kind: Kind, version: str, manifest: Mapping[str, Any]) -> Mapping[str, Any]:
    """Convert `manifest` from the API `version` to the version that ganger stores.

    Values of the wrong type are left as they are, for validation to report. Raises BadRequest.
    """
    if version not in kind.converted:
        return manifest
    converted = {**manifest, "apiVersion": kind.api_version}
    if version not in ALPHA_VERSIONS:
        return converted
    metadata, spec = converted.get("metadata"), converted.get("spec")
    if isinstance(metadata, dict) and isinstance(annotations := metadata.get("annotations") or {}, dict):
        converted["metadata"] = {**metadata, "annotations": {**annotations, VERSION_ANNOTATION: version}}
    if isinstance(spec, dict):
        converted["spec"] = _convert_workload_spec(spec) if kind is WORKLOAD else _convert_group_spec(spec)
    return converted


def with_alpha_version_of(stored: Mapping[str, Any], updated: Mapping[str, Any]) -> dict[str, Any]:
    """Return a converted update with the stored object's alpha version, whichever path it came through."""
    metadata = updated["metadata"]
    annotations = metadata.get("annotations")
    if not isinstance(annotations, dict):
        return dict(updated)
    annotations = {name: value for name, value in annotations.items() if name != VERSION_ANNOTATION}
    if version := alpha_version_of(stored["metadata"].get("annotations")):
        annotations[VERSION_ANNOTATION] = version
    return {**updated, "metadata": {**metadata, "annotations": annotations or None}}


def _convert_workload_spec(spec: dict[str, Any]) -> dict[str, Any]:
    spec = _rename_keys(spec, podGroups="podGroupTemplates")
    if isinstance(templates := spec.get("podGroupTemplates"), list):
        spec["podGroupTemplates"] = [
            _convert_disruption_mode(
                f"spec.podGroupTemplates[{index}]", _rename_keys(each, policy="schedulingPolicy")
            )
            if isinstance(each, dict)
            else each
            for index, each in enumerate(templates)
        ]
    return spec


def _convert_group_spec(spec: dict[str, Any]) -> dict[str, Any]:
    match spec:
        case {"podGroupTemplateRef": {"workload": dict(reference)}, **rest}:
            named = _rename_keys(reference, podGroupTemplateName="templateName")
            return _convert_disruption_mode("spec", {**rest, "workloadRef": named})
        case {"podGroupTemplateRef": None, **rest}:
            return _convert_disruption_mode("spec", rest)
        case _:
            return _convert_disruption_mode("spec", spec)


def _convert_disruption_mode(path: str, spec: dict[str, Any]) -> dict[str, Any]:
    mode = spec.get("disruptionMode")
    if not isinstance(mode, str):
        return spec
    if mode not in _MODES:
        rule = 'supported values: "Pod", "PodGroup"'
        raise BadRequest(f'{path}.disruptionMode: Unsupported value: "{mode}": {rule}')
    return {**spec, "disruptionMode": {_MODES[mode]: {}}}


def alpha_versions_of(kind: Kind) -> tuple[str, ...]:
    """Return the alpha versions that have `kind`, and from which it is converted."""
    return tuple(version for version in kind.converted if version in ALPHA_VERSIONS)


def from_stored_version(kind: Kind, version: str, stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Convert the spec of an admitted object back to an alpha `version`.

    Fields that the version lacks stay, so that a client which writes the object back loses nothing.
    """
    if "spec" not in stored:
        return stored
    spec = stored["spec"]
    alpha = _alpha_workload_spec(version, spec) if kind is WORKLOAD else _alpha_group_spec(spec)
    return {**stored, "spec": alpha}


def _alpha_workload_spec(version: str, spec: dict[str, Any]) -> dict[str, Any]:
    if "podGroupTemplates" not in spec:
        return spec
    templates = [_with_alpha_disruption_mode(each) for each in spec["podGroupTemplates"]]
    if version == V1ALPHA2:
        return {**spec, "podGroupTemplates": templates}
    groups = [_rename_keys(each, schedulingPolicy="policy") for each in templates]
    return _rename_keys({**spec, "podGroupTemplates": groups}, podGroupTemplates="podGroups")


def _alpha_group_spec(spec: dict[str, Any]) -> dict[str, Any]:
    match spec:
        case {"workloadRef": dict(reference), **rest}:
            named = _rename_keys(reference, templateName="podGroupTemplateName")
            return _with_alpha_disruption_mode({**rest, "podGroupTemplateRef": {"workload": named}})
        case _:
            return _with_alpha_disruption_mode(spec)


def _with_alpha_disruption_mode(spec: dict[str, Any]) -> dict[str, Any]:
    for name, mode in _MODES.items():
        if mode in spec.get("disruptionMode", ()):
            return {**spec, "disruptionMode": name}
    return spec


def _rename_keys(fields: Mapping[str, Any], **names: str) -> dict[str, Any]:
    return {names.get(name, name): value for name, value in fields.items()}
