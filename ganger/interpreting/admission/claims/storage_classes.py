"""StorageClasses: defaults and validation.

Source: Kubernetes 1.37, pkg/apis/storage/validation.
"""

from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.storage import StorageClass, TopologySelectorTerm
from ganger.interpreting.admission.api_types.structs import json_field_name
from ganger.interpreting.admission.claims.checks import (
    Faults,
    duplicate_faults,
    enum_faults,
    items_with_paths,
    missing_field_faults,
    optional_name_faults,
    required_name_faults,
)


def set_defaults(storage_class: StorageClass) -> None:
    storage_class.reclaim_policy = storage_class.reclaim_policy or "Delete"
    if storage_class.volume_binding_mode is None:
        storage_class.volume_binding_mode = "Immediate"


def storage_class_faults(storage_class: StorageClass) -> Faults:
    yield from required_name_faults(
        "provisioner", storage_class.provisioner, lambda text: names.qualified_name_errors(text.lower())
    )
    yield from enum_faults("reclaimPolicy", storage_class.reclaim_policy, ("Delete", "Retain"))
    yield from enum_faults(
        "volumeBindingMode", storage_class.volume_binding_mode, ("Immediate", "WaitForFirstConsumer")
    )
    for at, term in items_with_paths("allowedTopologies", storage_class.allowed_topologies):
        yield from _topology_term_faults(f"{at}.matchLabelExpressions", term)


def update_faults(new: StorageClass, old: StorageClass) -> Faults:
    for field in ("parameters", "provisioner", "reclaim_policy", "volume_binding_mode"):
        if (getattr(new, field) or None) != (getattr(old, field) or None):
            yield faults.immutable(json_field_name(field))


def _topology_term_faults(path: str, term: TopologySelectorTerm) -> Faults:
    for at, requirement in items_with_paths(path, term.match_label_expressions):
        yield from missing_field_faults(at, requirement, "values")
        yield from duplicate_faults(f"{at}.values", requirement.values)
        yield from optional_name_faults(f"{at}.key", requirement.key or "", names.qualified_name_errors)
    yield from duplicate_faults(path, [each.key for each in term.match_label_expressions or ()], ".key")
