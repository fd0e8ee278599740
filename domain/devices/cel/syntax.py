"""The tree of an expression."""

from collections.abc import Iterator
from enum import Enum

from msgspec import Struct

from ganger.domain.devices.cel.values import Value


class ExprKind(Enum):
    LITERAL = "the constant `value`"
    NAME = "the variable or type `name`"
    FIELD = "the field `name` of the operand"
    HAS = "whether the operand has the field `name`"
    CALL = "a function (`size`), a method (`.size`) of the first operand, or an operator (`_+_`)"
    LIST = "a list of the operands"
    MAP = "a map; the operands are keys and values in turn"
    IF_PRESENT = "an optional item of a list, or an optional value of a map"
    MACRO = "the macro `name`; it takes `variables` from the first operand, and the other operands see them"


class Expr(Struct, frozen=True):
    """A syntax tree node. `span` is its range in the source, and `at` the offset that errors point to.

    A chain of `&&` or of `||` is one node.
    """

    kind: ExprKind
    name: str
    operands: tuple[Expr, ...]
    at: int
    span: tuple[int, int]
    depth: int
    value: Value = None
    variables: tuple[str, ...] = ()

    @property
    def is_cel_bind_macro(self) -> bool:
        return self.kind is ExprKind.MACRO and self.name == "bind"

    def walk(self) -> Iterator[Expr]:
        pending = [self]
        while pending:
            yield (node := pending.pop())
            pending += node.operands
