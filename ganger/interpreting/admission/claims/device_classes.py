"""Validates DeviceClasses, and the selectors and configuration that claims have, too.

Source: Kubernetes 1.37, pkg/apis/resource/validation.
"""

from collections.abc import Sequence

from ganger.domain.devices.cel.errors import SelectorCompileError
from ganger.domain.devices.cel.selector import MAX_BYTES, compile_selector
from ganger.interpreting.admission import faults, names
from ganger.interpreting.admission.api_types.resource import (
    DeviceClass,
    DeviceClassSpec,
    DeviceSelector,
    OpaqueDeviceConfiguration,
)
from ganger.interpreting.admission.claims.checks import (
    Faults,
    driver_name_faults,
    items_with_paths,
    max_items_faults,
)
from ganger.interpreting.admission.resources import is_native_resource

MAX_ITEMS = 32
"""The limit of selectors, requests, constraints and configurations."""


def device_class_faults(device_class: DeviceClass) -> Faults:
    spec = device_class.spec or DeviceClassSpec()
    yield from device_selector_faults("spec.selectors", spec.selectors)
    yield from max_items_faults("spec.config", spec.config, MAX_ITEMS)
    for at, config in items_with_paths("spec.config", spec.config):
        yield from opaque_config_faults(f"{at}.opaque", config.opaque)
    name = spec.extended_resource_name
    if name is not None and (is_native_resource(name) or names.qualified_name_errors(name)):
        yield faults.invalid("spec.extendedResourceName", name, "must be a valid extended resource name")


def device_selector_faults(path: str, selectors: Sequence[DeviceSelector] | None) -> Faults:
    yield from max_items_faults(path, selectors, MAX_ITEMS)
    for at, selector in items_with_paths(path, (selectors or ())[:MAX_ITEMS]):
        if selector.cel is None:
            yield faults.required(f"{at}.cel")
        else:
            yield from _cel_expression_faults(f"{at}.cel.expression", selector.cel.expression or "")


def opaque_config_faults(path: str, opaque: OpaqueDeviceConfiguration | None) -> Faults:
    if opaque is None:
        yield faults.required(path)
        return
    yield from driver_name_faults(f"{path}.driver", opaque.driver)
    if opaque.parameters is None:
        yield faults.required(f"{path}.parameters")


def _cel_expression_faults(path: str, expression: str) -> Faults:
    if len(expression.encode()) > MAX_BYTES:
        return [faults.too_long(path, MAX_BYTES)]
    try:
        selector = compile_selector(expression)
    except SelectorCompileError as error:
        return [faults.invalid(path, expression, str(error))]
    return [faults.forbidden(path, "too complex, exceeds cost limit")] if selector.is_too_complex else ()
