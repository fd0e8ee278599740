"""One device of a ResourceSlice."""

from collections.abc import Mapping
from fractions import Fraction
from typing import Any, TypeAlias

from ganger.domain.devices.allocations import DeviceId
from ganger.domain.devices.cel.errors import SelectorCompileError, SelectorRuntimeError
from ganger.domain.devices.cel.selector import compile_selector
from ganger.domain.devices.cel.view import DeviceView, device_view
from ganger.domain.devices.resource_slices import NodeReach
from ganger.domain.kube.quantities import parse_quantity

CounterId: TypeAlias = tuple[str, str]
"""The name of a counter set of a pool, and that of a counter in it."""

_KEPT_ANSWERS = 32


class Device:
    """A device as its driver published it. It never changes, so it keeps the answers of selectors.

    `counters` is what it consumes of the counters of its pool. A `shared` device can be in several claims.
    """

    __slots__ = ("_answers", "_view", "counters", "id", "manifest", "reach", "shared")

    def __init__(self, device_id: DeviceId, manifest: Mapping[str, Any], reach: NodeReach) -> None:
        self.id = device_id
        self.manifest = manifest
        self.reach = reach
        self.shared = bool(manifest.get("allowMultipleAllocations"))
        self.counters: tuple[tuple[CounterId, Fraction], ...] = ()
        for consumed in manifest.get("consumesCounters") or ():
            self.counters += counters_of(consumed.get("counterSet") or "", consumed)
        self._view: DeviceView | None = None
        self._answers: dict[str, bool | str] = {}

    @property
    def view(self) -> DeviceView:
        if self._view is None:
            self._view = device_view(self.id.driver, self.manifest)
        return self._view

    def answer(self, expression: str) -> bool | str:
        """Whether the selector `expression` matches, or the text of its error."""
        answer = self._answers.get(expression)
        if answer is None:
            if len(self._answers) >= _KEPT_ANSWERS:
                self._answers.clear()
            answer = self._answers[expression] = self._evaluate(expression)
        return answer

    def _evaluate(self, expression: str) -> bool | str:
        try:
            return compile_selector(expression).matches(self.view)
        except SelectorCompileError as error:
            return f"CEL compile error: {error}"
        except SelectorRuntimeError as error:
            return f"CEL runtime error: {error}"

    def attribute(self, qualified_name: str) -> tuple[str, str] | None:
        """The type and the value of an attribute, if there is one. A short name has the driver's domain."""
        attributes = self.manifest.get("attributes") or {}
        short_name = qualified_name.removeprefix(f"{self.id.driver}/")
        typed = attributes.get(qualified_name) or attributes.get(short_name) or {}
        return next(((kind, str(value)) for kind, value in typed.items() if value is not None), None)


def counters_of(counter_set: str, holder: Mapping[str, Any]) -> tuple[tuple[CounterId, Fraction], ...]:
    """The field `counters` of an entry of `sharedCounters` or `consumesCounters`, sorted."""
    counters = sorted((holder.get("counters") or {}).items())
    return tuple(((counter_set, name), parse_quantity(one.get("value") or 0)) for name, one in counters)
