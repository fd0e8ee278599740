"""Priority admission: sets priority and preemption policy, and checks those that are given.

Source: Kubernetes 1.37, plugin/pkg/admission/priority.
"""

from collections.abc import Mapping
from typing import Protocol

from ganger.domain.kube.kinds import POD, Kind
from ganger.domain.objects import PREEMPT_LOWER, PriorityClassFacts
from ganger.interpreting.admission.faults import forbidden_error

HIGHEST_USER_DEFINABLE = 1_000_000_000

SYSTEM_CLASSES = {
    "system-cluster-critical": PriorityClassFacts(2_000_000_000, False, PREEMPT_LOWER),
    "system-node-critical": PriorityClassFacts(2_000_001_000, False, PREEMPT_LOWER),
}
"""The PriorityClasses that every cluster has."""

HIGHEST_SYSTEM = max(each.value for each in SYSTEM_CLASSES.values())

SYSTEM_DESCRIPTIONS = {
    "system-cluster-critical": (
        "Used for system critical pods that must run in the cluster, "
        "but can be moved to another node if necessary."
    ),
    "system-node-critical": "Used for system critical pods that must not be moved from their current node.",
}

NO_CLASS = PriorityClassFacts(0, False, PREEMPT_LOWER)

Classes = Mapping[str, PriorityClassFacts]


class PriorityFields(Protocol):
    priority_class_name: str | None
    priority: int | None
    preemption_policy: str | None


def resolve_priority(kind: Kind, name: str, spec: PriorityFields, classes: Classes) -> None:
    """Set a new object's priority and preemptionPolicy from its PriorityClass, or from the default class.

    Raises Forbidden if the class does not exist, or if the spec has conflicting values. Unlike in Kubernetes
    1.37, a group may omit preemptionPolicy even if its class has `Never`.
    """
    if not spec.priority_class_name:
        spec.priority_class_name = default_priority_class_name(classes)
    facts = NO_CLASS
    if spec.priority_class_name is not None:
        known = classes.get(spec.priority_class_name) or SYSTEM_CLASSES.get(spec.priority_class_name)
        if known is None:
            text = f"no PriorityClass with name {spec.priority_class_name} was found"
            raise forbidden_error(kind, name, text)
        facts = known
    if spec.priority is not None and spec.priority != facts.value:
        raise forbidden_error(kind, name, _priority_mismatch_text(kind, spec.priority, facts.value))
    if spec.preemption_policy and spec.preemption_policy != facts.preemption_policy:
        text = _preemption_policy_error_text(kind, spec.preemption_policy, facts.preemption_policy)
        raise forbidden_error(kind, name, text)
    spec.priority, spec.preemption_policy = facts.value, facts.preemption_policy


def preserve_priority(spec: PriorityFields, old: PriorityFields, classes: Classes) -> None:
    """Fill the priority fields that an update omits from the old spec.

    An omitted priorityClassName is restored only if that class is the global default or no longer exists.
    Otherwise omitting it counts as a change.
    """
    before = old.priority_class_name
    spec.priority_class_name = spec.priority_class_name or None
    if spec.priority_class_name is None and before is not None:
        facts = classes.get(before)
        if (facts is None and before not in SYSTEM_CLASSES) or (facts is not None and facts.global_default):
            spec.priority_class_name = before
    if spec.priority is None:
        spec.priority = old.priority
    if not spec.preemption_policy:
        spec.preemption_policy = old.preemption_policy


def default_priority_class_name(classes: Classes) -> str | None:
    """Return the name of the globalDefault PriorityClass (the lowest, if several), or None."""
    defaults = [(facts.value, name) for name, facts in classes.items() if facts.global_default]
    return min(defaults)[1] if defaults else None


def _priority_mismatch_text(kind: Kind, given: int, computed: int) -> str:
    if kind is POD:
        return (
            f"the integer value of priority ({given}) must not be provided in pod spec; "
            f"priority admission controller computed {computed} from the given PriorityClass name"
        )
    return (
        f"priority set in the pod group ({given}) must match the priority computed ({computed}) "
        "based on the priority class set in the spec"
    )


def _preemption_policy_error_text(kind: Kind, given: str, computed: str) -> str:
    spec = "pod spec" if kind is POD else "pod group spec"
    return (
        f"the string value of PreemptionPolicy ({given}) must not be provided in {spec}; "
        f"priority admission controller computed {computed} from the given PriorityClass name"
    )
