"""A compiled device selector. The compiler is imported on first use: most clusters have no selectors."""

from functools import cached_property, lru_cache, partial
from typing import NamedTuple

from ganger.domain.devices.cel.cost import MAX_COST, estimated_cost
from ganger.domain.devices.cel.errors import SelectorCompileError, SelectorRuntimeError
from ganger.domain.devices.cel.evaluation import CHARACTERS_PER_STEP, MAX_STEPS, CelRun, CostExceeded
from ganger.domain.devices.cel.inputs import attributes_named, named_entries
from ganger.domain.devices.cel.mismatch import SelectorMismatch, conjuncts, reads
from ganger.domain.devices.cel.syntax import Expr
from ganger.domain.devices.cel.values import type_name
from ganger.domain.devices.cel.view import DeviceView
from ganger.domain.interruption import may_interrupt

MAX_BYTES = 10 * 1024
"""Source: resource.k8s.io/v1, CELSelectorExpressionMaxLength."""

_KEPT = 128
_COST_EXCEEDED = "operation cancelled: actual cost limit exceeded"
_NOT_BOOL = {
    "string": "unsupported native conversion from string to 'bool'",
    "int": "unsupported type conversion from 'int' to bool",
}
_MISSING_KEY_HINT = (
    ". consider using CEL optional chaining (.? followed by orValue()) "
    "or guarding the check with has() for optional fields"
)


class _Outcome(NamedTuple):
    """The answer, or the text of the error."""

    answer: bool | str
    steps: int


class DeviceSelector:
    """Most devices are equal in the few values that a selector names. It runs once for all of them."""

    def __init__(self, text: str, tree: Expr) -> None:
        from ganger.domain.devices.cel.compiler import compile_tree

        self._text = text
        self._tree = tree
        self._closure = compile_tree(tree)
        self._named_entries = lru_cache(maxsize=_KEPT)(partial(named_entries, tree))
        self._outcomes: dict[str, _Outcome] = {}

    def matches(self, view: DeviceView) -> bool:
        """Raises SelectorRuntimeError, with the text that Kubernetes puts behind `CEL runtime error: `."""
        outcome = self._outcome(view).answer
        if isinstance(outcome, bool):
            return outcome
        raise SelectorRuntimeError(
            outcome + _MISSING_KEY_HINT if outcome.startswith("no such key:") else outcome
        )

    def steps(self, view: DeviceView) -> int:
        """What a run for `view` costs, whether it is remembered or not."""
        return len(self._text) // CHARACTERS_PER_STEP + self._outcome(view).steps

    def mismatch(self, view: DeviceView) -> SelectorMismatch | None:
        """Why the device is not selected, or None if it is.

        Names the first part of the `&&` chain that ends as the whole does: false, or with the same error.
        """
        outcome = self._outcome(view).answer
        if outcome is True:
            return None
        try:
            device = self._named(view).variable()
        except SelectorRuntimeError as error:
            return SelectorMismatch(self._text, str(error), ())
        parts = [] if outcome == _COST_EXCEEDED else self._parts
        tree = next((part._tree for part in parts if part._outcome(view).answer == outcome), self._tree)
        return SelectorMismatch(self._text[slice(*tree.span)], outcome or None, reads(tree, device))

    def _named(self, view: DeviceView) -> DeviceView:
        names = self._named_entries(view.driver)
        return view if names is None else view.only(*names)

    @cached_property
    def is_too_complex(self) -> bool:
        """Whether the API server would refuse it for its estimated cost."""
        return estimated_cost(self._tree) > MAX_COST

    @cached_property
    def attributes(self) -> frozenset[str] | None:
        """The attributes that it may read; None for any."""
        return attributes_named(self._tree)

    def _outcome(self, view: DeviceView) -> _Outcome:
        named = self._named(view)
        key = f"{named.driver!r}{named.shared}{named.attributes}{named.capacity}"
        if (outcome := self._outcomes.get(key)) is None:
            may_interrupt()
            if len(self._outcomes) >= _KEPT:
                self._outcomes.clear()
            run = CelRun(None)
            answer = self._run(run, named)
            outcome = self._outcomes[key] = _Outcome(answer, MAX_STEPS - max(run.steps_left, 0))
        return outcome

    def _run(self, run: CelRun, view: DeviceView) -> bool | str:
        try:
            run.variables[0] = view.variable()
            result = self._closure(run)
        except CostExceeded:
            return _COST_EXCEEDED
        except SelectorRuntimeError as error:
            return str(error)
        if isinstance(result, bool):
            return result
        name = type_name(result)
        reason = _NOT_BOOL.get(name, f"type conversion error from '{name.split('.')[-1]}' to 'bool'")
        return f"CEL result of type {name} could not be converted to bool: {reason}"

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
