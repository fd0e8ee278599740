"""Whether a selector matches a device."""

from ganger.domain.devices.cel.errors import SelectorCompileError, SelectorRuntimeError
from ganger.domain.devices.cel.selector import compile_selector
from ganger.domain.devices.cel.view import DeviceView, device_view
from ganger.domain.devices.resource_slices import Device

_KEPT_ANSWERS = 32


def selector_answer(expression: str, device: Device) -> tuple[bool | str, int]:
    """Whether the selector `expression` matches, or the text of its error; and its steps."""
    answer = device.answers.get(expression)
    if answer is None:
        if len(device.answers) >= _KEPT_ANSWERS:
            device.answers.clear()
        answer = device.answers[expression] = _evaluate(expression, device)
    return answer


def _evaluate(expression: str, device: Device) -> tuple[bool | str, int]:
    try:
        selector = compile_selector(expression)
    except SelectorCompileError as error:
        return f"CEL compile error: {error}", len(expression)
    view = selector_view(device)
    try:
        return selector.matches(view), selector.steps(view)
    except SelectorRuntimeError as error:
        return f"CEL runtime error: {error}", selector.steps(view)


def selector_view(device: Device) -> DeviceView:
    return device_view(device.id.driver, device.manifest)
