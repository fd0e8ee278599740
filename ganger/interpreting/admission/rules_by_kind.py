"""The rules of each kind for decoding, defaulting, admission, validation and updates."""

from collections.abc import Callable, Mapping
from functools import partial
from itertools import chain
from typing import Any

import msgspec
from msgspec.structs import replace

from ganger.domain.kube import kinds
from ganger.domain.kube.alpha_groups import alpha_version_of
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.interpreting.admission import budgets, groups, nodes, pods, priority, workloads
from ganger.interpreting.admission import priority_classes as classes
from ganger.interpreting.admission.api_types import resource, storage
from ganger.interpreting.admission.api_types.core import Namespace, Node, Pod
from ganger.interpreting.admission.api_types.meta import Object, meta_faults, meta_update_faults
from ganger.interpreting.admission.api_types.policy import PodDisruptionBudget
from ganger.interpreting.admission.api_types.scheduling import (
    CompositePodGroup,
    PodGroup,
    PriorityClass,
    Workload,
)
from ganger.interpreting.admission.claims import (
    csi,
    device_claims,
    device_classes,
    slices,
    storage_classes,
    volume_claims,
    volumes,
)
from ganger.interpreting.admission.claims.checks import Faults
from ganger.interpreting.admission.claims.other_writers import OtherObjects, preserve_controller_metadata
from ganger.interpreting.admission.priority import Classes

_Group = PodGroup | CompositePodGroup


def _no_admission(known: Classes, made: Object) -> None:
    """Do nothing, for kinds without priority admission."""


def _preserve_nothing(known: Classes, made: Object, old: Object) -> None:
    """Do nothing, for kinds without fields that admission sets."""


def _no_defaults(made: Object) -> None:
    """Set no defaults: the hook for kinds that have none."""


class KindRules[M: Object](msgspec.Struct, frozen=True):
    """The functions that default, admit and validate the objects of one kind.

    On creation, `admit` runs with the PriorityClasses, and `admit_among` with access to other objects. On
    update, `keep` restores the fields that admission had set. On apply, but not on patch, `keep_on_apply`
    restores the fields that controllers wrote. `observed` is True if a manifest may set the status.
    """

    model: type[M]
    faults: Callable[[M], Faults]
    update_faults: Callable[[M, M], Faults]
    set_defaults: Callable[[M], None] = _no_defaults
    admit: Callable[[Classes, M], None] = _no_admission
    keep: Callable[[Classes, M, M], None] = _preserve_nothing
    admit_among: Callable[[OtherObjects, M], Faults] = lambda others, made: ()
    keep_on_apply: Callable[[M, M], None] = lambda made, old: None
    observed: bool = False

    def decode_stored_object(self, stored: Mapping[str, Any]) -> M:
        """Decode a stored object, without its resourceVersion."""
        made = self.model.read(stored)
        made.meta.resource_version = None
        return made


def _resolve_pod_priority(priority_classes: Classes, pod: Pod) -> None:
    priority.resolve_priority(kinds.POD, pod.meta.name or "", pod.ensured_spec, priority_classes)


def _preserve_priority_and_node(priority_classes: Classes, pod: Pod, old: Pod) -> None:
    priority.preserve_priority(pod.ensured_spec, old.ensured_spec, priority_classes)
    pod.ensured_spec.node_name = pod.ensured_spec.node_name or old.ensured_spec.node_name


def _set_priority_and_finalizer(priority_classes: Classes, group: PodGroup) -> None:
    spec, is_alpha = group.ensured_spec, alpha_version_of(group.meta.annotations) is not None
    if not is_alpha or spec.priority_class_name or spec.priority is not None:  # else its Pods have one
        priority.resolve_priority(kinds.POD_GROUP, group.meta.name or "", spec, priority_classes)
    groups.add_protection_finalizer(group)


def _preserve_group_priority(priority_classes: Classes, group: _Group, old: _Group) -> None:
    priority.preserve_priority(group.ensured_spec, old.ensured_spec, priority_classes)


def _resolve_composite_priority(priority_classes: Classes, group: CompositePodGroup) -> None:
    priority.resolve_priority(
        kinds.COMPOSITE_POD_GROUP, group.meta.name or "", group.ensured_spec, priority_classes
    )


def _admit_priority_class(known: Classes, priority_class: PriorityClass) -> None:
    classes.reject_second_global_default(priority_class.meta.name or "", priority_class, known)


def _admit_priority_class_update(known: Classes, priority_class: PriorityClass, old: PriorityClass) -> None:
    _admit_priority_class(known, priority_class)


def _build_rules[M: Object](
    kind: kinds.Kind,
    model: type[M],
    content: Callable[[M], Faults],
    change: Callable[[M, M], Faults] = lambda made, old: (),
    **more: Any,
) -> dict[str, KindRules[M]]:
    """Return {kind name: KindRules} from a validator for all writes and an extra one for updates."""
    rules = KindRules(
        model=model,
        faults=lambda made: chain(meta_faults(kind, made.meta), content(made)),
        update_faults=lambda made, old: chain(
            meta_update_faults(made.meta, old.meta), content(made), change(made, old)
        ),
        observed=hasattr(model, "status"),
        **more,
    )
    return {kind.name: rules}


RULES: Mapping[str, KindRules[Any]] = {
    **_build_rules(kinds.NODE, Node, nodes.node_faults, set_defaults=nodes.set_defaults),
    kinds.NAMESPACE.name: KindRules(
        model=Namespace, faults=nodes.namespace_faults, update_faults=nodes.namespace_update_faults
    ),
    kinds.POD.name: KindRules(
        model=Pod,
        faults=pods.pod_faults,
        update_faults=pods.pod_update_faults,
        set_defaults=pods.set_defaults,
        admit=_resolve_pod_priority,
        admit_among=lambda _, pod: pods.claim_count_faults(pod),
        keep=_preserve_priority_and_node,
        observed=True,
    ),
    kinds.POD_GROUP.name: KindRules(
        model=PodGroup,
        faults=partial(groups.group_faults, version=ClusterVersion()),
        update_faults=groups.group_update_faults,
        set_defaults=groups.set_defaults,
        admit=_set_priority_and_finalizer,
        keep=_preserve_group_priority,
    ),
    kinds.COMPOSITE_POD_GROUP.name: KindRules(
        model=CompositePodGroup,
        faults=partial(groups.composite_faults, version=ClusterVersion()),
        update_faults=groups.composite_update_faults,
        set_defaults=groups.set_defaults,
        admit=_resolve_composite_priority,
        keep=_preserve_group_priority,
    ),
    kinds.WORKLOAD.name: KindRules(
        model=Workload,
        faults=partial(workloads.workload_faults, version=ClusterVersion()),
        update_faults=workloads.workload_update_faults,
    ),
    kinds.PRIORITY_CLASS.name: KindRules(
        model=PriorityClass,
        faults=classes.class_faults,
        update_faults=classes.class_update_faults,
        set_defaults=classes.set_defaults,
        admit=_admit_priority_class,
        keep=_admit_priority_class_update,
    ),
    **_build_rules(kinds.POD_DISRUPTION_BUDGET, PodDisruptionBudget, budgets.budget_faults),
    **_build_rules(
        kinds.PERSISTENT_VOLUME,
        storage.PersistentVolume,
        volumes.volume_faults,
        volumes.update_faults,
        set_defaults=volumes.set_defaults,
        keep_on_apply=volumes.preserve_claim_ref,
    ),
    **_build_rules(
        kinds.PERSISTENT_VOLUME_CLAIM,
        storage.PersistentVolumeClaim,
        volume_claims.claim_faults,
        volume_claims.update_faults,
        set_defaults=volume_claims.set_defaults,
        admit_among=volume_claims.set_default_class,
        keep_on_apply=volume_claims.preserve_binding,
    ),
    **_build_rules(
        kinds.STORAGE_CLASS,
        storage.StorageClass,
        storage_classes.storage_class_faults,
        storage_classes.update_faults,
        set_defaults=storage_classes.set_defaults,
    ),
    **_build_rules(kinds.CSI_NODE, storage.CSINode, csi.csi_node_faults, csi.csi_node_update_faults),
    **_build_rules(
        kinds.CSI_DRIVER,
        storage.CSIDriver,
        csi.driver_faults,
        csi.driver_update_faults,
        set_defaults=csi.set_driver_defaults,
    ),
    **_build_rules(
        kinds.CSI_STORAGE_CAPACITY,
        storage.CSIStorageCapacity,
        csi.storage_capacity_faults,
        csi.storage_capacity_update_faults,
    ),
    **_build_rules(
        kinds.VOLUME_ATTACHMENT, storage.VolumeAttachment, csi.attachment_faults, csi.attachment_update_faults
    ),
    **_build_rules(kinds.DEVICE_CLASS, resource.DeviceClass, device_classes.device_class_faults),
    **_build_rules(kinds.RESOURCE_SLICE, resource.ResourceSlice, slices.slice_faults, slices.update_faults),
    **_build_rules(kinds.DEVICE_TAINT_RULE, resource.DeviceTaintRule, slices.taint_rule_faults),
    **_build_rules(
        kinds.RESOURCE_CLAIM,
        resource.ResourceClaim,
        device_claims.claim_faults,
        device_claims.update_faults,
        set_defaults=device_claims.set_defaults,
        admit_among=device_claims.admin_access_faults,
        keep_on_apply=preserve_controller_metadata,
    ),
    **_build_rules(
        kinds.RESOURCE_CLAIM_TEMPLATE,
        resource.ResourceClaimTemplate,
        device_claims.template_faults,
        device_claims.update_faults,
        set_defaults=device_claims.set_defaults,
        admit_among=device_claims.admin_access_faults,
    ),
}


def rules_in_version(kind: kinds.Kind, version: ClusterVersion) -> KindRules[Any]:
    """Return the rules of `kind` in a version of Kubernetes. Versions differ only in their validation.

    The stricter rules of 1.38 refuse only new objects, so those from before an upgrade can still be updated.
    Source: the announcement of workload-aware scheduling in Kubernetes 1.38; KEP-5710, KEP-6012.
    """
    rules = RULES[kind.name]
    if kind is kinds.POD_GROUP:
        return replace(rules, faults=partial(groups.group_faults, version=version))
    if kind is kinds.COMPOSITE_POD_GROUP:
        return replace(
            rules,
            faults=partial(groups.composite_faults, version=version),
            update_faults=groups.group_update_faults if version.has_beta_trees else rules.update_faults,
        )
    if kind is kinds.WORKLOAD:
        return replace(rules, faults=partial(workloads.workload_faults, version=version))
    return rules
