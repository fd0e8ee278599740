"""Validates DeviceClasses, and the selectors and configuration that claims have, too.

Source: Kubernetes 1.37, pkg/apis/resource/validation.
"""

from collections.abc import Sequence

from ganger.domain.admission import faults, names
from ganger.domain.admission.api_types.resource import (
    DeviceClass,
    DeviceClassSpec,
    DeviceSelector,
    OpaqueDeviceConfiguration,
)
from ganger.domain.admission.claims.checks import Faults, at_most, driver_name, items_at
from ganger.domain.admission.resources import is_native
from ganger.domain.devices.cel.errors import SelectorCompileError
from ganger.domain.devices.cel.selector import MAX_BYTES, compile_selector

MOST_ITEMS = 32
"""The limit of selectors, requests, constraints and configurations."""


def device_class_faults(made: DeviceClass) -> Faults:
    spec = made.spec or DeviceClassSpec()
    yield from device_selector_faults("spec.selectors", spec.selectors)
    yield from at_most("spec.config", spec.config, MOST_ITEMS)
    for at, config in items_at("spec.config", spec.config):
        yield from opaque_faults(f"{at}.opaque", config.opaque)
    name = spec.extended_resource_name
    if name is not None and (is_native(name) or names.qualified(name)):
        yield faults.invalid("spec.extendedResourceName", name, "must be a valid extended resource name")


def device_selector_faults(path: str, selectors: Sequence[DeviceSelector] | None) -> Faults:
    yield from at_most(path, selectors, MOST_ITEMS)
    for at, selector in items_at(path, (selectors or ())[:MOST_ITEMS]):
        if selector.cel is None:
            yield faults.required(f"{at}.cel")
        else:
            yield from _expression_faults(f"{at}.cel.expression", selector.cel.expression or "")


def opaque_faults(path: str, opaque: OpaqueDeviceConfiguration | None) -> Faults:
    if opaque is None:
        yield faults.required(path)
        return
    yield from driver_name(f"{path}.driver", opaque.driver)
    if opaque.parameters is None:
        yield faults.required(f"{path}.parameters")


def _expression_faults(path: str, expression: str) -> Faults:
    if len(expression.encode()) > MAX_BYTES:
        return [faults.too_long(path, MAX_BYTES)]
    try:
        selector = compile_selector(expression)
    except SelectorCompileError as error:
        return [faults.invalid(path, expression, str(error))]
    return [faults.forbidden(path, "too complex, exceeds cost limit")] if selector.is_too_complex else ()
