"""A compiled device selector. The compiler is imported on first use: most clusters have no selectors."""

from functools import cached_property, lru_cache

from ganger.domain.devices.cel.errors import SelectorCompileError, SelectorRuntimeError
from ganger.domain.devices.cel.evaluation import CelRun, CostExceeded
from ganger.domain.devices.cel.mismatch import SelectorMismatch, attributes_named, conjuncts, reads
from ganger.domain.devices.cel.syntax import Expr
from ganger.domain.devices.cel.values import type_name
from ganger.domain.devices.cel.view import DeviceView

MAX_BYTES = 10 * 1024
"""Source: resource.k8s.io/v1, CELSelectorExpressionMaxLength."""

_COST_EXCEEDED = "operation cancelled: actual cost limit exceeded"
_NOT_BOOL = {
    "string": "unsupported native conversion from string to 'bool'",
    "int": "unsupported type conversion from 'int' to bool",
}
_MISSING_KEY_HINT = (
    ". consider using CEL optional chaining (.? followed by orValue()) "
    "or guarding the check with has() for optional fields"
)


class DeviceSelector:
    def __init__(self, text: str, tree: Expr) -> None:
        from ganger.domain.devices.cel.compiler import compile_tree

        self._text = text
        self._tree = tree
        self._closure = compile_tree(tree)

    def matches(self, view: DeviceView) -> bool:
        """Raises SelectorRuntimeError, with the text that Kubernetes puts behind `CEL runtime error: `."""
        if view.fault is not None:
            raise SelectorRuntimeError(view.fault)
        try:
            result = self._closure(CelRun(view.fields))
        except CostExceeded:
            raise SelectorRuntimeError(_COST_EXCEEDED) from None
        except SelectorRuntimeError as error:
            if str(error).startswith("no such key:"):
                raise SelectorRuntimeError(f"{error}{_MISSING_KEY_HINT}") from None
            raise
        if not isinstance(result, bool):
            name = type_name(result)
            reason = _NOT_BOOL.get(name, f"type conversion error from '{name.split('.')[-1]}' to 'bool'")
            raise SelectorRuntimeError(f"CEL result of type {name} could not be converted to bool: {reason}")
        return result

    def mismatch(self, view: DeviceView) -> SelectorMismatch | None:
        """Why the device is not selected, or None if it is.

        Names the first part of the `&&` chain that ends as the whole does: false, or with the same error.
        """
        outcome = self._outcome(view)
        if outcome is True:
            return None
        parts = [] if outcome in (_COST_EXCEEDED, view.fault) else self._parts
        part = next((part for part in parts if part._outcome(view) == outcome), self)
        start, end = part._tree.span
        error = None if outcome is False else outcome.removesuffix(_MISSING_KEY_HINT)
        return SelectorMismatch(self._text[start:end], error, reads(part._tree, view))

    @cached_property
    def attributes(self) -> frozenset[str] | None:
        """The attributes that it may read; None for any."""
        return attributes_named(self._tree)

    def _outcome(self, view: DeviceView) -> bool | str:
        try:
            return self.matches(view)
        except SelectorRuntimeError as error:
            return str(error)

    @cached_property
    def _parts(self) -> list["DeviceSelector"]:
        return [DeviceSelector(self._text, part) for part in conjuncts(self._tree)]


@lru_cache(maxsize=1024)
def compile_selector(text: str) -> DeviceSelector:
    """Raises SelectorCompileError, with the text that the API server puts behind the invalid value."""
    from ganger.domain.devices.cel.checker import check
    from ganger.domain.devices.cel.parser import parse

    if len(text.encode(errors="replace")) > MAX_BYTES:
        raise SelectorCompileError(f"may not be more than {MAX_BYTES} bytes")
    tree = parse(text)
    check(text, tree)
    return DeviceSelector(text, tree)
