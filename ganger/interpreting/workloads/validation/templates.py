"""Validates the Pod template of a controller, and the selector of its Pods.

Source: Kubernetes 1.34, pkg/apis/core/validation and pkg/apis/apps/validation.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from ganger.domain.kube.node_selectors import parse_selector, selects_labels
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types import meta
from ganger.interpreting.admission.api_types.core import Container, Pod, PodSpec, PodTemplateSpec
from ganger.interpreting.admission.api_types.meta import LabelSelector, ObjectMeta
from ganger.interpreting.admission.api_types.structs import Struct, json_field_name
from ganger.interpreting.admission.claims.checks import Faults, items_with_paths, optional_name_faults
from ganger.interpreting.admission.pods import containers_with_paths, pod_faults, set_template_defaults

_PULL_POLICIES = ("Always", "IfNotPresent", "Never")
_DNS_POLICIES = ("ClusterFirstWithHostNet", "ClusterFirst", "Default", "None")


def pod_from_template(template: PodTemplateSpec | None) -> Pod:
    """Return a Pod of `template`, with its defaults. It shares nothing with the template."""
    source = template or PodTemplateSpec()
    written = source.metadata or ObjectMeta()
    metadata = {"name": "a", "namespace": "a", "labels": written.labels, "annotations": written.annotations}
    pod = Pod.read({"metadata": metadata, "spec": (source.spec or PodSpec()).dump()})
    set_template_defaults(pod)
    return pod


def template_faults(path: str, pod: Pod, claimed: Collection[str] = ()) -> Faults:
    """Yield a Pod template's validation errors. `claimed` names the volumes that its controller adds."""
    for fault in (*pod_faults(pod), *non_scheduling_field_faults(pod.ensured_spec, claimed)):
        yield replace(fault, field=f"{path}.{fault.field}")


def non_scheduling_field_faults(spec: PodSpec, claimed: Collection[str] = ()) -> Faults:
    """Yield common validation errors in Pod fields unrelated to scheduling, such as `env` and mounts."""
    volumes = {*claimed, *(volume.name or "" for volume in spec.volumes or ())}
    for path, container in containers_with_paths(spec):
        yield from _container_faults(path, container, volumes)
    yield from enum_faults("spec.dnsPolicy", spec.dns_policy, _DNS_POLICIES)
    yield from optional_name_faults(
        "spec.serviceAccountName", spec.service_account_name or None, names.subdomain_errors
    )
    yield from optional_name_faults(
        "spec.runtimeClassName", spec.runtime_class_name or None, names.subdomain_errors
    )
    yield from optional_name_faults("spec.hostname", spec.hostname or None, names.dns_label_errors)
    yield from optional_name_faults("spec.subdomain", spec.subdomain or None, names.dns_label_errors)


def _container_faults(path: str, container: Container, volumes: Collection[str]) -> Faults:
    yield from enum_faults(f"{path}.imagePullPolicy", container.image_pull_policy, _PULL_POLICIES)
    for at, variable in items_with_paths(f"{path}.env", container.env):
        if not variable.name:
            yield faults.required(f"{at}.name")
        if variable.value and variable.value_from is not None:
            yield faults.invalid(f"{at}.valueFrom", "", "may not be specified when `value` is not empty")
    mounted: set[str] = set()
    for at, mount in items_with_paths(f"{path}.volumeMounts", container.volume_mounts):
        if mount.name not in volumes:
            yield faults.not_found(f"{at}.name", mount.name or "", "must be the name of a volume of the Pod")
        if not mount.mount_path:
            yield faults.required(f"{at}.mountPath")
        elif mount.mount_path in mounted:
            yield faults.invalid(f"{at}.mountPath", mount.mount_path, "must be unique")
        mounted.add(mount.mount_path or "")


def pod_selector_faults(path: str, selector: LabelSelector | None, pod: Pod) -> Faults:
    """Yield errors if the selector at `path` is missing, invalid, or does not match the labels of `pod`."""
    labels = pod.meta.labels or {}
    if selector is None:
        yield faults.required(f"{path}.selector")
    elif found := list(meta.label_selector_faults(f"{path}.selector", selector)):
        yield from found
    elif not selects_labels(parse_selector(selector.dump()), labels):
        rule = "`selector` does not match template `labels`"
        yield faults.invalid(f"{path}.template.metadata.labels", labels, rule)


def enum_faults(path: str, value: str | None, supported: Sequence[str]) -> Faults:
    if value and value not in supported:
        yield faults.not_supported(path, value, supported)


def negative_value_faults(path: str, spec: Struct) -> Faults:
    for name, value in vars(spec).items():
        if isinstance(value, int) and value < 0:
            yield faults.below_minimum(f"{path}.{json_field_name(name)}", value, 0)
