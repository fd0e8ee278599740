"""Validates taints of devices, their tolerations, and DeviceTaintRules.

Source: Kubernetes 1.37, pkg/apis/resource/validation.
"""

from ganger.domain.admission import faults, names
from ganger.domain.admission.api_types.resource import (
    DeviceTaint,
    DeviceTaintRule,
    DeviceTaintRuleSpec,
    DeviceToleration,
)
from ganger.domain.admission.claims.checks import (
    Faults,
    driver_name,
    one_of,
    optional_name,
    pool_name,
    required_fields,
    required_name,
)

_EFFECTS = ("NoExecute", "NoSchedule", "None")


def rule_faults(rule: DeviceTaintRule) -> Faults:
    spec = rule.spec or DeviceTaintRuleSpec()
    if (selector := spec.device_selector) is not None:
        if selector.driver is not None:
            yield from driver_name("spec.deviceSelector.driver", selector.driver)
        if selector.pool is not None:
            yield from pool_name("spec.deviceSelector.pool", selector.pool)
        yield from optional_name("spec.deviceSelector.device", selector.device, names.label)
    yield from device_taint_faults("spec.taint", spec.taint or DeviceTaint())


def device_taint_faults(path: str, taint: DeviceTaint) -> Faults:
    yield from required_name(f"{path}.key", taint.key, names.qualified)
    yield from optional_name(f"{path}.value", taint.value, names.label_value)
    yield from required_fields(path, taint, "effect")
    yield from one_of(f"{path}.effect", taint.effect or None, _EFFECTS)


def device_toleration_faults(path: str, toleration: DeviceToleration) -> Faults:
    yield from optional_name(f"{path}.key", toleration.key or None, names.qualified)
    yield from one_of(f"{path}.operator", toleration.operator, ("Equal", "Exists"))
    if toleration.operator == "Exists" and toleration.value:
        yield faults.invalid(f"{path}.value", toleration.value, "must be empty for operator `Exists`")
    else:
        yield from optional_name(f"{path}.value", toleration.value, names.label_value)
    yield from one_of(f"{path}.effect", toleration.effect or None, _EFFECTS)
