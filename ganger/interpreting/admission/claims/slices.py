"""Validates ResourceSlices, taints of devices and their tolerations, and DeviceTaintRules.

Source: Kubernetes 1.37, pkg/apis/resource/validation.
"""

import re
from collections.abc import Mapping, Sequence

from ganger.domain.devices.cel.errors import SelectorRuntimeError
from ganger.domain.devices.cel.semver import parse_semver
from ganger.domain.kube.quantities import parse_quantity
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.affinity import node_selector_faults
from ganger.interpreting.admission.api_types.resource import (
    CapacityRequestPolicy,
    Counter,
    Device,
    DeviceAttribute,
    DeviceTaint,
    DeviceTaintRule,
    DeviceTaintRuleSpec,
    DeviceToleration,
    ResourcePool,
    ResourceSlice,
    ResourceSliceSpec,
)
from ganger.interpreting.admission.api_types.structs import json_field_name, plain_value_for_error
from ganger.interpreting.admission.claims.checks import (
    Faults,
    attribute_name_faults,
    driver_name_faults,
    duplicate_faults,
    enum_faults,
    immutable_faults,
    items_with_paths,
    max_items_faults,
    missing_field_faults,
    optional_name_faults,
    pool_name_faults,
    required_name_faults,
)

_MOST_DEVICES = 128
_MOST_PROPERTIES = 32
_MOST_ATTRIBUTE_VALUES = 48
_MOST_TAINTS = 16
_MOST_CONDITIONS = 4
_LONGEST_VALUE = 64
_NODE_FIELDS = ("node_name", "node_selector", "all_nodes")
_NODES_OF_DEVICE = (
    "exactly one of `nodeName`, `nodeSelector`, or `allNodes` is required "
    "when `perDeviceNodeSelection` is set to true in the ResourceSlice spec"
)

_EFFECTS = ("NoExecute", "NoSchedule", "None")


def slice_faults(resource_slice: ResourceSlice) -> Faults:
    spec = resource_slice.spec or ResourceSliceSpec()
    yield from driver_name_faults("spec.driver", spec.driver)
    yield from _pool_faults(spec.pool or ResourcePool())
    yield from _node_selection_faults("spec", spec, (*_NODE_FIELDS, "per_device_node_selection"))
    if spec.shared_counters and spec.devices:
        yield faults.invalid("spec", "", "only one of `sharedCounters` or `devices` is allowed")
    yield from max_items_faults("spec.devices", spec.devices, _MOST_DEVICES)
    for at, device in items_with_paths("spec.devices", spec.devices):
        yield from _device_faults(at, device)
        if spec.per_device_node_selection:
            yield from _node_selection_faults(at, device, _NODE_FIELDS)
        elif any(getattr(device, field) is not None for field in _NODE_FIELDS):
            text = "can only be set if `perDeviceNodeSelection` is set to true in the ResourceSlice spec"
            yield faults.invalid(at, None, f"`nodeName`, `nodeSelector` and `allNodes` {text}")
    yield from duplicate_faults("spec.devices", [device.name for device in spec.devices or ()])
    for at, shared in items_with_paths("spec.sharedCounters", spec.shared_counters):
        yield from required_name_faults(f"{at}.name", shared.name, names.dns_label_errors)
        yield from _counter_faults(f"{at}.counters", shared.counters)
    yield from duplicate_faults("spec.sharedCounters", [shared.name for shared in spec.shared_counters or ()])


def update_faults(new: ResourceSlice, old: ResourceSlice) -> Faults:
    spec, before = new.spec or ResourceSliceSpec(), old.spec or ResourceSliceSpec()
    yield from immutable_faults(
        "spec.pool.name", spec.pool and spec.pool.name, before.pool and before.pool.name
    )
    yield from immutable_faults("spec.driver", spec.driver, before.driver)
    yield from immutable_faults("spec.nodeName", spec.node_name, before.node_name)


def _pool_faults(pool: ResourcePool) -> Faults:
    yield from pool_name_faults("spec.pool.name", pool.name)
    if (count := pool.resource_slice_count or 0) <= 0:
        yield faults.invalid("spec.pool.resourceSliceCount", count, "must be greater than zero")
    if (pool.generation or 0) < 0:
        yield faults.invalid("spec.pool.generation", pool.generation, "must be greater than or equal to zero")


def _node_selection_faults(path: str, owner: ResourceSliceSpec | Device, fields: Sequence[str]) -> Faults:
    """Validate the node selection of a slice or device: exactly one of `fields` must be set."""
    yield from optional_name_faults(f"{path}.nodeName", owner.node_name, names.subdomain_errors)
    if owner.node_selector is not None:
        yield from node_selector_faults(f"{path}.nodeSelector", owner.node_selector)
        if len(terms := owner.node_selector.node_selector_terms or []) > 1:
            at = f"{path}.nodeSelector.nodeSelectorTerms"
            yield faults.invalid(at, plain_value_for_error(terms), "must have exactly one node selector term")
    set_fields = [field for field in fields if getattr(owner, field)]
    if len(set_fields) == 1:
        return
    rule = (
        _NODES_OF_DEVICE
        if isinstance(owner, Device)
        else f"exactly one of {_quote_field_names(fields)} is required"
    )
    if set_fields:
        tail = "" if isinstance(owner, Device) else ", but multiple fields are set"
        yield faults.invalid(path, f"{{{_quote_field_names(set_fields)}}}", rule + tail)
    else:
        yield faults.required(path, rule)


def _quote_field_names(fields: Sequence[str]) -> str:
    return ", ".join(f"`{json_field_name(field)}`" for field in fields)


def _device_faults(path: str, device: Device) -> Faults:
    yield from required_name_faults(f"{path}.name", device.name, names.dns_label_errors)
    yield from _attribute_and_capacity_faults(path, device)
    yield from max_items_faults(f"{path}.taints", device.taints, _MOST_TAINTS)
    for at, taint in items_with_paths(f"{path}.taints", device.taints):
        yield from _device_taint_faults(at, taint)
    for at, consumed in items_with_paths(f"{path}.consumesCounters", device.consumes_counters):
        yield from required_name_faults(f"{at}.counterSet", consumed.counter_set, names.dns_label_errors)
        yield from _counter_faults(f"{at}.counters", consumed.counters)
    yield from duplicate_faults(
        f"{path}.consumesCounters", [each.counter_set for each in device.consumes_counters or ()]
    )
    yield from max_items_faults(f"{path}.bindingConditions", device.binding_conditions, _MOST_CONDITIONS)
    yield from max_items_faults(
        f"{path}.bindingFailureConditions", device.binding_failure_conditions, _MOST_CONDITIONS
    )


def _attribute_and_capacity_faults(path: str, device: Device) -> Faults:
    attributes, capacities = device.attributes or {}, device.capacity or {}
    if (count := len(attributes) + len(capacities)) > _MOST_PROPERTIES:
        text = f"the total number of attributes and capacities must not exceed {_MOST_PROPERTIES}"
        yield faults.invalid(path, count, text)
    if (count := sum(map(_count_values, attributes.values()))) > _MOST_ATTRIBUTE_VALUES:
        text = f"the total number of attribute values must not exceed {_MOST_ATTRIBUTE_VALUES}"
        yield faults.invalid(path, count, text)
    for name, attribute in attributes.items():
        at = f"{path}.attributes[{name}]"
        yield from attribute_name_faults(at, name)
        yield from _attribute_faults(at, attribute)
    for name, capacity in capacities.items():
        at = f"{path}.capacity[{name}]"
        yield from attribute_name_faults(at, name)
        yield from missing_field_faults(at, capacity, "value")
        if capacity.request_policy is not None and device.allow_multiple_allocations:
            yield from _request_policy_faults(f"{at}.requestPolicy", capacity.request_policy)
        elif capacity.request_policy is not None:
            yield faults.forbidden(f"{at}.requestPolicy", "allowMultipleAllocations must be true")


def _count_values(attribute: DeviceAttribute) -> int:
    lists = (attribute.ints, attribute.bools, attribute.strings, attribute.versions)
    return sum(len(each or ()) for each in lists) or 1


def _attribute_faults(path: str, attribute: DeviceAttribute) -> Faults:
    values = attribute.dump(unknown=False)
    for field, value in values.items():
        at, is_version = f"{path}.{field}", field in ("version", "versions")
        if not isinstance(value, list):
            yield from _attribute_value_faults(at, value, is_version=is_version)
            continue
        if not value:
            yield faults.invalid(at, value, "must not be empty if specified")
        for item_path, item in items_with_paths(at, value):
            yield from _attribute_value_faults(item_path, item, is_version=is_version)
    if not values:
        yield faults.required(path, "exactly one value must be specified")
    elif len(values) > 1:
        yield faults.invalid(path, values, "exactly one value must be specified")


def _attribute_value_faults(path: str, value: object, *, is_version: bool) -> Faults:
    if not isinstance(value, str):
        return
    if len(value.encode()) > _LONGEST_VALUE:
        yield faults.too_long(path, _LONGEST_VALUE)
    elif is_version and not _is_semver(value):
        yield faults.invalid(path, value, "must be a string compatible with semver.org spec 2.0.0")


def _is_semver(text: str) -> bool:
    """Return whether `text` is a semantic version. As in the API server, numbers may have any size."""
    try:
        parse_semver(re.sub("([0-9]{2})[0-9]+", r"\1", text))
    except SelectorRuntimeError:
        return False
    return True


def _request_policy_faults(path: str, policy: CapacityRequestPolicy) -> Faults:
    values, span = policy.valid_values, policy.valid_range
    if values and span is not None:
        text = 'cannot specify "validValues" and "validRange" at the same time'
        yield faults.forbidden(path, f"exactly one policy can be specified, {text}")
    elif policy.default is None and (values or span is not None):
        field = "validValues" if values else "validRange"
        yield faults.required(f"{path}.default", f"required when {field} is defined")
    elif span is not None and span.min is None:
        yield faults.required(f"{path}.validRange.min", "required when validRange is defined")
    elif span is not None and span.step is not None and parse_quantity(span.step) <= 0:
        yield faults.invalid(f"{path}.validRange.step", span.step, "must be greater than zero")


def _counter_faults(path: str, counters: Mapping[str, Counter] | None) -> Faults:
    if not counters:
        yield faults.required(path)
    for name, counter in (counters or {}).items():
        yield from missing_field_faults(f"{path}[{name}]", counter, "value")
        yield from optional_name_faults(f"{path}[{name}]", name, names.dns_label_errors)


def taint_rule_faults(rule: DeviceTaintRule) -> Faults:
    spec = rule.spec or DeviceTaintRuleSpec()
    if (selector := spec.device_selector) is not None:
        if selector.driver is not None:
            yield from driver_name_faults("spec.deviceSelector.driver", selector.driver)
        if selector.pool is not None:
            yield from pool_name_faults("spec.deviceSelector.pool", selector.pool)
        yield from optional_name_faults("spec.deviceSelector.device", selector.device, names.dns_label_errors)
    yield from _device_taint_faults("spec.taint", spec.taint or DeviceTaint())


def _device_taint_faults(path: str, taint: DeviceTaint) -> Faults:
    yield from required_name_faults(f"{path}.key", taint.key, names.qualified_name_errors)
    yield from optional_name_faults(f"{path}.value", taint.value, names.label_value_errors)
    yield from missing_field_faults(path, taint, "effect")
    yield from enum_faults(f"{path}.effect", taint.effect or None, _EFFECTS)


def device_toleration_faults(path: str, toleration: DeviceToleration) -> Faults:
    yield from optional_name_faults(f"{path}.key", toleration.key or None, names.qualified_name_errors)
    yield from enum_faults(f"{path}.operator", toleration.operator, ("Equal", "Exists"))
    if toleration.operator == "Exists" and toleration.value:
        yield faults.invalid(f"{path}.value", toleration.value, "must be empty for operator `Exists`")
    else:
        yield from optional_name_faults(f"{path}.value", toleration.value, names.label_value_errors)
    yield from enum_faults(f"{path}.effect", toleration.effect or None, _EFFECTS)
