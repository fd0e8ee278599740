"""Pods: defaults, validation, and which fields an update may change.

Source: Kubernetes 1.37, pkg/apis/core/v1/defaults.go and pkg/apis/core/validation.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from ganger.domain.errors import FieldError
from ganger.domain.kube.alpha_groups import WorkloadRef
from ganger.domain.kube.kinds import POD
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.domain.objects import PREEMPT_LOWER
from ganger.interpreting.admission import faults, names, resources
from ganger.interpreting.admission.affinity import affinity_faults, topology_spread_faults
from ganger.interpreting.admission.api_types import meta
from ganger.interpreting.admission.api_types.core import (
    Container,
    ContainerPort,
    PersistentVolumeClaimSpec,
    Pod,
    PodResourceClaim,
    PodSchedulingGroup,
    PodSpec,
    PodStatus,
    ResourceClaim,
    ResourceRequirements,
    Toleration,
    VolumeSource,
)
from ganger.interpreting.admission.claims.checks import (
    Faults,
    duplicate_faults,
    items_with_paths,
    max_items_faults,
    optional_name_faults,
    required_name_faults,
)
from ganger.interpreting.admission.claims.volume_claims import claim_spec_faults
from ganger.interpreting.admission.claims.volumes import volume_source_faults, volume_sources_of
from ganger.interpreting.admission.taints import toleration_faults
from ganger.interpreting.creation.pod_level import pod_level_defaults

DEFAULT_GRACE_SECONDS = 30
PREEMPTION_POLICIES = (PREEMPT_LOWER, "Never")

MAX_INT32 = 2**31 - 1

MAX_CLAIMS = 256
"""Most claims of a Pod for volumes, and for devices. Each change of one makes the scheduler check all."""

_RESTART_POLICIES = ("Always", "OnFailure", "Never")
_PROTOCOLS = ("SCTP", "TCP", "UDP")
_MAX_PORT = 65535

IMMUTABLE_SPEC_MESSAGE = (
    "pod updates may not change fields other than `spec.containers[*].image`,"
    "`spec.initContainers[*].image`,`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to "
    "existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was "
    "previously negative)"
)


def set_defaults(pod: Pod) -> None:
    """Set the defaults that the API server sets before priority admission."""
    set_template_defaults(pod)
    spec = pod.ensured_spec
    for container in _all_containers(spec):
        _default_requests_to_limits(container.resources)
    if spec.resources is not None:
        for side, amounts in pod_level_defaults(spec.dump(), ClusterVersion()).items():
            setattr(spec.resources, side, amounts)


def set_template_defaults(pod: Pod) -> None:
    """Set the defaults of a Pod except its resources, which a template has only as they were written."""
    spec = pod.ensured_spec
    if not spec.restart_policy:
        spec.restart_policy = "Always"
    if spec.node_name == "":
        spec.node_name = None
    if not spec.scheduler_name:
        spec.scheduler_name = DEFAULT_SCHEDULER
    if spec.termination_grace_period_seconds is None:
        spec.termination_grace_period_seconds = DEFAULT_GRACE_SECONDS
    for container in _all_containers(spec):
        for port in container.ports or ():
            if not port.protocol:
                port.protocol = "TCP"
            if spec.host_network and port.host_port is None:
                port.host_port = port.container_port
    if (named := spec.workload_ref) is not None and spec.scheduling_group is None:
        reference = WorkloadRef(named.name or "", named.pod_group or "", named.pod_group_replica_key or "")
        spec.scheduling_group = PodSchedulingGroup(pod_group_name=reference.group_name)
    if pod.status is None:
        pod.status = PodStatus()
    if not pod.status.phase:
        pod.status.phase = "Pending"


def pod_faults(pod: Pod) -> Faults:
    spec = pod.ensured_spec
    yield from meta.meta_faults(POD, pod.meta)
    yield from _spec_faults(spec)
    if spec.node_name and spec.scheduling_gates:
        yield faults.forbidden("spec.nodeName", "cannot be set until all schedulingGates have been cleared")
    yield from (_workload_ref_faults(spec) or _scheduling_group_faults(spec))


def _all_containers(spec: PodSpec) -> list[Container]:
    return [*(spec.init_containers or ()), *(spec.containers or ())]


def containers_with_paths(spec: PodSpec) -> Iterator[tuple[str, Container]]:
    yield from items_with_paths("spec.containers", spec.containers)
    yield from items_with_paths("spec.initContainers", spec.init_containers)


def _default_requests_to_limits(required: ResourceRequirements | None) -> None:
    if required is not None and required.limits:
        required.requests = {
            **_without_limit_only_resources(required.limits),
            **(required.requests or {}),
        } or None


def _without_limit_only_resources(limits: dict[str, str]) -> dict[str, str]:
    return {name: amount for name, amount in limits.items() if name not in resources.LIMIT_ONLY_RESOURCES}


def _spec_faults(spec: PodSpec) -> Faults:
    yield from _pod_volume_faults(spec)
    yield from _pod_resource_claim_faults(spec)
    yield from _containers_faults(spec)
    if spec.resources is not None:
        yield from resources.pod_level_faults("spec.resources", spec.resources, spec.dump())
    if spec.restart_policy not in _RESTART_POLICIES:
        yield faults.not_supported("spec.restartPolicy", spec.restart_policy or "", _RESTART_POLICIES)
    yield from names.labels_faults("spec.nodeSelector", spec.node_selector)
    if spec.affinity is not None:
        yield from affinity_faults("spec.affinity", spec.affinity)
    yield from _scheduling_gate_faults(spec)
    yield from topology_spread_faults("spec.topologySpreadConstraints", spec.topology_spread_constraints)
    if spec.node_name:
        yield from [
            faults.invalid("spec.nodeName", spec.node_name, text)
            for text in names.subdomain_errors(spec.node_name)
        ]
    deadline = spec.active_deadline_seconds
    if deadline is not None and not 1 <= deadline <= MAX_INT32:
        yield faults.out_of_range("spec.activeDeadlineSeconds", deadline, 1, MAX_INT32)
    for index, toleration in enumerate(spec.tolerations or ()):
        yield from toleration_faults(f"spec.tolerations[{index}]", toleration)
    if spec.priority_class_name:
        yield from [
            faults.invalid("spec.priorityClassName", spec.priority_class_name, text)
            for text in names.subdomain_errors(spec.priority_class_name)
        ]
    if spec.preemption_policy is not None and spec.preemption_policy not in PREEMPTION_POLICIES:
        yield faults.not_supported("spec.preemptionPolicy", spec.preemption_policy, PREEMPTION_POLICIES)
    if spec.overhead:
        overhead = ResourceRequirements(limits=spec.overhead)
        yield from resources.requirements_faults("spec.overhead", overhead)


def _containers_faults(spec: PodSpec) -> Faults:
    if not spec.containers:
        yield faults.required("spec.containers")
    taken: set[str] = set()
    host_ports: set[tuple[str, str, int]] = set()
    pod_claims = {claim.name for claim in spec.resource_claims or () if claim.name}
    for path, container in containers_with_paths(spec):
        yield from _container_faults(path, container, taken)
        if container.resources is not None and container.resources.claims:
            yield from _container_claim_faults(
                f"{path}.resources.claims", container.resources.claims, pod_claims
            )
        for index, port in enumerate(container.ports or ()):
            yield from _port_faults(f"{path}.ports[{index}]", port, host_network=bool(spec.host_network))
            if port.host_port and path.startswith("spec.containers"):
                key = (port.protocol or "", port.host_ip or "", port.host_port)
                if key in host_ports:
                    shown = "/".join(str(part) for part in key)
                    yield faults.duplicate(f"{path}.ports[{index}].hostPort", shown)
                host_ports.add(key)


def _container_faults(path: str, container: Container, taken: set[str]) -> Faults:
    """Validate one container, and add its name to the set `taken`, which detects duplicate names."""
    name = container.name or ""
    if not name:
        yield faults.required(f"{path}.name")
    else:
        yield from [faults.invalid(f"{path}.name", name, text) for text in names.dns_label_errors(name)]
        if name in taken:
            yield faults.duplicate(f"{path}.name", name)
        taken.add(name)
    image = container.image or ""
    if not image:
        yield faults.required(f"{path}.image")
    elif image != image.strip():
        yield faults.invalid(f"{path}.image", image, "must not have leading or trailing whitespace")
    if container.resources is not None:
        yield from resources.requirements_faults(
            f"{path}.resources", container.resources, resources.LIMIT_ONLY_RESOURCES
        )


def _port_faults(path: str, port: ContainerPort, *, host_network: bool) -> list[FieldError]:
    errors: list[FieldError] = []
    container_port = port.container_port or 0
    if container_port == 0:
        errors.append(faults.required(f"{path}.containerPort"))
    elif not 1 <= container_port <= _MAX_PORT:
        errors.append(faults.out_of_range(f"{path}.containerPort", container_port, 1, _MAX_PORT))
    host_port = port.host_port or 0
    if host_port and not 1 <= host_port <= _MAX_PORT:
        errors.append(faults.out_of_range(f"{path}.hostPort", host_port, 1, _MAX_PORT))
    if host_network and host_port != container_port:
        errors.append(
            faults.invalid(
                f"{path}.hostPort", host_port, "must match `containerPort` when `hostNetwork` is true"
            )
        )
    if port.protocol not in _PROTOCOLS:
        errors.append(faults.not_supported(f"{path}.protocol", port.protocol or "", _PROTOCOLS))
    return errors


def _scheduling_gate_faults(spec: PodSpec) -> Faults:
    seen: set[str] = set()
    for index, gate in enumerate(spec.scheduling_gates or ()):
        path, name = f"spec.schedulingGates[{index}]", gate.name or ""
        yield from [faults.invalid(path, name, text) for text in names.qualified_name_errors(name)]
        if name in seen:
            yield faults.duplicate(path, name)
        seen.add(name)


def _workload_ref_faults(spec: PodSpec) -> list[FieldError]:
    if (named := spec.workload_ref) is None:
        return []
    checks = [
        ("name", named.name or "", names.subdomain_errors),
        ("podGroup", named.pod_group or "", names.dns_label_errors),
    ]
    if named.pod_group_replica_key:
        checks.append(("podGroupReplicaKey", named.pod_group_replica_key, names.dns_label_errors))
    return [
        faults.invalid(f"spec.workloadRef.{field}", value, text)
        for field, value, check in checks
        for text in check(value)
    ]


def _scheduling_group_faults(spec: PodSpec) -> list[FieldError]:
    if spec.scheduling_group is None:
        return []
    path, name = "spec.schedulingGroup.podGroupName", spec.scheduling_group.pod_group_name
    if name is None:
        return [faults.invalid(path, None, "must specify one of: `podGroupName`")]
    return [faults.invalid(path, name, text) for text in names.subdomain_errors(name)]


# Which fields of a Pod an update may change: images, a deadline, more tolerations, fewer gates.
#
# Source: Kubernetes 1.37, pkg/apis/core/validation, ValidatePodUpdate.


def pod_update_faults(pod: Pod, old: Pod) -> Faults:
    """Validate an update of the Pod `old` to `pod`, whose defaults are already set."""
    new, before = pod.ensured_spec, old.ensured_spec
    yield from meta.meta_update_faults(pod.meta, old.meta)
    yield from _added_gate_faults(new, before)
    for field in ("containers", "init_containers"):
        if len(getattr(new, field) or ()) != len(getattr(before, field) or ()):
            path = "spec.containers" if field == "containers" else "spec.initContainers"
            yield faults.forbidden(path, "pod updates may not add or remove containers")
            return
    for path, container in containers_with_paths(new):
        if not container.image:
            yield faults.required(f"{path}.image")
    yield from _deadline_update_faults(new.active_deadline_seconds, before.active_deadline_seconds)
    yield from _toleration_update_faults(new.tolerations or [], before.tolerations or [])
    yield from _node_selector_update_faults(new, before)
    if _immutable_spec_values(new, before) != _immutable_spec_values(before, before):
        yield faults.forbidden("spec", IMMUTABLE_SPEC_MESSAGE)


def _added_gate_faults(new: PodSpec, old: PodSpec) -> Faults:
    old_gates = {gate.name for gate in old.scheduling_gates or ()}
    yield from (
        faults.forbidden(
            f"spec.schedulingGates[{index}].name",
            f"only deletion is allowed, but found new scheduling gate '{gate.name or ''}'",
        )
        for index, gate in enumerate(new.scheduling_gates or ())
        if gate.name not in old_gates
    )


def _deadline_update_faults(new: int | None, old: int | None) -> list[FieldError]:
    path = "spec.activeDeadlineSeconds"
    if new is None:
        if old is None:
            return []
        return [faults.invalid(path, None, "must not update from a positive integer to nil value")]
    if not 0 <= new <= MAX_INT32:
        return [faults.out_of_range(path, new, 0, MAX_INT32)]
    if old is not None and new > old:
        return [faults.invalid(path, new, "must be less than or equal to previous value")]
    return []


def _toleration_update_faults(new: Sequence[Toleration], old: Sequence[Toleration]) -> Faults:
    """Return errors if an update removes a toleration or changes more than its tolerationSeconds."""
    kept = {_toleration_key_without_seconds(toleration) for toleration in new}
    if any(_toleration_key_without_seconds(toleration) not in kept for toleration in old):
        yield faults.forbidden(
            "spec.tolerations", "existing toleration can not be modified except its tolerationSeconds"
        )
    for index, toleration in enumerate(new):
        yield from toleration_faults(f"spec.tolerations[{index}]", toleration)


def _toleration_key_without_seconds(toleration: Toleration) -> tuple[str, str, str, str]:
    return (
        toleration.key or "",
        toleration.operator or "Equal",
        toleration.value or "",
        toleration.effect or "",
    )


def _node_selector_update_faults(new: PodSpec, old: PodSpec) -> Faults:
    """Return errors if an update removes or changes a nodeSelector entry of a gated Pod."""
    if not old.scheduling_gates or new.node_selector == old.node_selector:
        return
    added = new.node_selector or {}
    if all(added.get(key) == value for key, value in (old.node_selector or {}).items()):
        yield from names.labels_faults("spec.nodeSelector", added)
        return
    text = "only additions to spec.nodeSelector are allowed (no mutations or deletions)"
    yield faults.invalid("spec.nodeSelector", added, text)


def _immutable_spec_values(spec: PodSpec, old: PodSpec) -> dict[str, Any]:
    """Return the Pod spec as a dict, without the fields that an update of the old Pod may change."""
    fixed = spec.dump(unknown=False)
    for name in ("activeDeadlineSeconds", "tolerations", "schedulingGates"):
        fixed.pop(name, None)
    for container in (*fixed.get("containers", ()), *fixed.get("initContainers", ())):
        container.pop("image", None)
    if (old.termination_grace_period_seconds or 0) < 0 and spec.termination_grace_period_seconds == 1:
        fixed["terminationGracePeriodSeconds"] = old.termination_grace_period_seconds
    if old.scheduling_gates:
        fixed.pop("nodeSelector", None)
        if old.affinity is None or old.affinity.node_affinity is None:
            _drop_node_affinity(fixed)
    return fixed


def _drop_node_affinity(fixed: dict[str, Any]) -> None:
    affinity = fixed.get("affinity", {})
    affinity.pop("nodeAffinity", None)
    if not affinity:
        fixed.pop("affinity", None)


# Validates the volumes and resource claims of a Pod.


def claim_count_faults(pod: Pod) -> Faults:
    """Check a limit of ganger's own, which only new Pods must meet."""
    spec = pod.ensured_spec
    volumes = [each for each in spec.volumes or () if each.persistent_volume_claim or each.ephemeral]
    if len(volumes) > MAX_CLAIMS:
        yield faults.forbidden(
            "spec.volumes", f"at most {MAX_CLAIMS} volumes may have a claim, got {len(volumes)}"
        )
    yield from max_items_faults("spec.resourceClaims", spec.resource_claims, MAX_CLAIMS)


def _pod_volume_faults(spec: PodSpec) -> Faults:
    if not spec.volumes:
        return
    for at, volume in items_with_paths("spec.volumes", spec.volumes):
        yield from volume_source_faults(at, volume_sources_of(volume, VolumeSource))
        if volume.ephemeral is not None and (template := volume.ephemeral.volume_claim_template) is not None:
            claim = template.spec or PersistentVolumeClaimSpec()
            yield from claim_spec_faults(f"{at}.ephemeral.volumeClaimTemplate.spec", claim)
        yield from required_name_faults(f"{at}.name", volume.name, names.dns_label_errors)
    yield from duplicate_faults("spec.volumes", [volume.name for volume in spec.volumes], ".name")


def _pod_resource_claim_faults(spec: PodSpec) -> Faults:
    if not spec.resource_claims:
        return
    for at, claim in items_with_paths("spec.resourceClaims", spec.resource_claims):
        yield from required_name_faults(f"{at}.name", claim.name, names.dns_label_errors)
        yield from _claim_source_faults(at, claim)
    yield from duplicate_faults(
        "spec.resourceClaims", [claim.name for claim in spec.resource_claims], ".name"
    )


def _container_claim_faults(path: str, used: Sequence[ResourceClaim], pod_claims: set[str]) -> Faults:
    """The errors in the claims that a container uses: they must be claims of its Pod."""
    for at, claim in items_with_paths(path, used):
        if not claim.name:
            yield faults.required(at)
        elif claim.name not in pod_claims:
            listed = f": {', '.join(sorted(pod_claims))}" if pod_claims else " which is empty"
            yield faults.not_found(
                at, claim.name, f"must be one of the names in pod.spec.resourceClaims{listed}"
            )
    yield from duplicate_faults(
        path, [f"{each.name}/{each.request}" if each.request else each.name for each in used]
    )


def _claim_source_faults(path: str, claim: PodResourceClaim) -> Faults:
    name, template = claim.resource_claim_name, claim.resource_claim_template_name
    shown = {"Name": claim.name or "", "ResourceClaimName": name, "ResourceClaimTemplateName": template}
    if name is None and template is None:
        yield faults.invalid(
            path, shown, "must specify one of: `resourceClaimName`, `resourceClaimTemplateName`"
        )
    if name is not None and template is not None:
        text = "at most one of `resourceClaimName` or `resourceClaimTemplateName` may be specified"
        yield faults.invalid(path, shown, text)
    yield from optional_name_faults(f"{path}.resourceClaimName", name, names.subdomain_errors)
    yield from optional_name_faults(f"{path}.resourceClaimTemplateName", template, names.subdomain_errors)
