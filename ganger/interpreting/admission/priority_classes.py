"""PriorityClasses: defaults, validation, and which fields an update may change.

Source: Kubernetes 1.37, pkg/apis/scheduling/validation and plugin/pkg/admission/priority.
"""

from collections.abc import Iterator

from ganger.domain.errors import FieldError
from ganger.domain.kube.kinds import PRIORITY_CLASS
from ganger.domain.objects import PREEMPT_LOWER
from ganger.interpreting.admission import faults
from ganger.interpreting.admission.api_types import meta
from ganger.interpreting.admission.api_types.scheduling import PriorityClass
from ganger.interpreting.admission.pods import PREEMPTION_POLICIES
from ganger.interpreting.admission.priority import (
    HIGHEST_USER_DEFINABLE,
    SYSTEM_CLASSES,
    Classes,
    default_priority_class_name,
)

_SYSTEM_PREFIX = "system-"


def set_defaults(priority_class: PriorityClass) -> None:
    priority_class.value = priority_class.value or 0
    priority_class.preemption_policy = priority_class.preemption_policy or PREEMPT_LOWER


def reject_second_global_default(name: str, priority_class: PriorityClass, classes: Classes) -> None:
    default = default_priority_class_name(classes)
    if priority_class.global_default and default is not None and default != name:
        text = f"PriorityClass {default} is already marked as default. Only one default can exist"
        raise faults.forbidden_error(PRIORITY_CLASS, name, text)


def class_faults(priority_class: PriorityClass) -> Iterator[FieldError]:
    yield from meta.meta_faults(PRIORITY_CLASS, priority_class.meta)
    name, value = priority_class.meta.name or "", priority_class.value or 0
    if name.startswith(_SYSTEM_PREFIX):
        wrong = _describe_system_class_mismatch(name, priority_class)
        if wrong:
            reserved = "priority class names with 'system-' prefix are reserved for system use only. error"
            yield faults.forbidden("metadata.name", f"{reserved}: {wrong}")
    elif value > HIGHEST_USER_DEFINABLE:
        text = f"maximum allowed value of a user defined priority is {HIGHEST_USER_DEFINABLE}"
        yield faults.forbidden("value", text)
    policy = priority_class.preemption_policy
    if policy not in PREEMPTION_POLICIES:
        yield faults.not_supported("preemptionPolicy", policy or "", PREEMPTION_POLICIES)


def class_update_faults(priority_class: PriorityClass, old: PriorityClass) -> Iterator[FieldError]:
    """Validate a PriorityClass update: `value` and `preemptionPolicy` are immutable."""
    yield from meta.meta_update_faults(priority_class.meta, old.meta)
    if priority_class.value != old.value:
        yield faults.forbidden("value", "may not be changed in an update.")
    policy = priority_class.preemption_policy
    if policy != old.preemption_policy:
        yield faults.invalid("preemptionPolicy", policy, faults.MUST_BE_IMMUTABLE)


def _describe_system_class_mismatch(name: str, priority_class: PriorityClass) -> str | None:
    """Return an error message unless the class matches the built-in `system-` class of the same name."""
    system_class = SYSTEM_CLASSES.get(name)
    if system_class is None:
        return f"{name} is not a known system priority class"
    if priority_class.value != system_class.value:
        return f"value of {name} PriorityClass must be {system_class.value}"
    if priority_class.global_default:
        return f"globalDefault of {name} PriorityClass must be false"
    return None
