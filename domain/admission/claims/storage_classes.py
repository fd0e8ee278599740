"""StorageClasses: defaults and validation.

Source: Kubernetes 1.37, pkg/apis/storage/validation.
"""

from ganger.domain.admission import faults, names
from ganger.domain.admission.api_types.storage import StorageClass, TopologySelectorTerm
from ganger.domain.admission.api_types.structs import json_name
from ganger.domain.admission.claims.checks import (
    Faults,
    items_at,
    one_of,
    optional_name,
    required_fields,
    required_name,
    unique,
)


def set_defaults(made: StorageClass) -> None:
    made.reclaim_policy = made.reclaim_policy or "Delete"
    if made.volume_binding_mode is None:
        made.volume_binding_mode = "Immediate"


def storage_class_faults(made: StorageClass) -> Faults:
    yield from required_name("provisioner", made.provisioner, lambda text: names.qualified(text.lower()))
    yield from one_of("reclaimPolicy", made.reclaim_policy, ("Delete", "Retain"))
    yield from one_of("volumeBindingMode", made.volume_binding_mode, ("Immediate", "WaitForFirstConsumer"))
    for at, term in items_at("allowedTopologies", made.allowed_topologies):
        yield from _term_faults(f"{at}.matchLabelExpressions", term)


def change_faults(made: StorageClass, old: StorageClass) -> Faults:
    for field in ("parameters", "provisioner", "reclaim_policy", "volume_binding_mode"):
        if (getattr(made, field) or None) != (getattr(old, field) or None):
            yield faults.immutable(json_name(field))


def _term_faults(path: str, term: TopologySelectorTerm) -> Faults:
    for at, requirement in items_at(path, term.match_label_expressions):
        yield from required_fields(at, requirement, "values")
        yield from unique(f"{at}.values", requirement.values)
        yield from optional_name(f"{at}.key", requirement.key or "", names.qualified)
    yield from unique(path, [each.key for each in term.match_label_expressions or ()], ".key")
