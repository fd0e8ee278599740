"""From tokens to a tree, by recursive descent. Source: the CEL language definition, Syntax and Macros."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.devices.cel.errors import SelectorCompileError, compilation_failed
from ganger.domain.devices.cel.lexer import END, CelToken, literal_value, tokenize
from ganger.domain.devices.cel.library.registry import OVERLOADS
from ganger.domain.devices.cel.syntax import Expr, ExprKind

MAX_DEPTH = 50
"""Keeps every walk of a tree well below Python's limit of recursion."""

_TOO_DEEP = f"expression recursion limit exceeded: {MAX_DEPTH}"
_LEVELS = ("||", "&&", "== != < <= > >= in", "+ -", "* / %")
_PRECEDENCE = {sign: level for level, signs in enumerate(_LEVELS) for sign in signs.split()}
_RESERVED = (
    "as break const continue else for function if import let loop package namespace return var void while"
).split()
_OPERAND = (
    "{'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', "
    "NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"
)
_MACRO_VARIABLES = {
    **{(name, 2): 1 for name in "all exists exists_one map filter sortBy optMap optFlatMap".split()},
    ("map", 3): 1,
    **{(name, 3): 2 for name in "all exists exists_one existsOne".split()},
    **{
        (name, count): 2
        for name in "transformList transformMap transformMapEntry".split()
        for count in (3, 4)
    },
}
"""How many variables a macro has, by its name and the number of its arguments."""


def parse(text: str) -> Expr:
    """Raises SelectorCompileError at the first fault."""
    parser = _CelParser(text)
    tree = parser.expression()
    parser.expect(END)
    return tree


class _CelParser:
    def __init__(self, text: str) -> None:
        self._text = text
        self._unread = tokenize(text)[::-1]
        self._end = 0
        self._nesting = 0

    def expression(self) -> Expr:
        condition = self._binary(0)
        if not (mark := self._accept("?")):
            return condition
        self._nesting += 1
        chosen = self._binary(0)
        self.expect(":")
        otherwise = self.expression()
        self._nesting -= 1
        return self._node(ExprKind.CALL, "_?_:_", [condition, chosen, otherwise], mark)

    def expect(self, sign: str) -> None:
        if self._accept(sign):
            return
        found, expected = self._next, sign if sign == END else f"'{sign}'"
        if found.text == END and sign != ":" and self._nesting == 1:
            raise self._fault(found.start, f"Syntax error: missing {expected} at '{END}'")
        if found.text != END and self._unread[-2].text == sign:
            raise self._fault(
                found.start, f"Syntax error: extraneous input '{found.text}' expecting {expected}"
            )
        raise self._unexpected(expected)

    def _binary(self, lowest: int) -> Expr:
        self._nesting += 1
        if self._nesting > MAX_DEPTH:
            raise self._fault(self._next.start, _TOO_DEEP)
        left = self._unary()
        while (level := _PRECEDENCE.get(self._next.text, -1)) >= lowest:
            sign = self._take()
            operands = [left, self._binary(level + 1)]
            while sign.text in ("&&", "||") and self._accept(sign.text):
                operands.append(self._binary(level + 1))
            left = self._node(ExprKind.CALL, "@in" if sign.text == "in" else f"_{sign.text}_", operands, sign)
        self._nesting -= 1
        return left

    def _unary(self) -> Expr:
        sign, count = self._next, 0
        if sign.text in ("!", "-") and not self._at_negative_number():
            while self._accept(sign.text):
                count += 1
        operand = self._primary()
        while self._next.text in (".", "["):
            operand = self._member(operand)
        return self._node(ExprKind.CALL, f"{sign.text}_", [operand], sign) if count % 2 else operand

    def _member(self, target: Expr) -> Expr:
        sign, optional = self._take(), self._accept("?")
        if sign.text == "[":
            key = self.expression()
            self.expect("]")
            return self._node(ExprKind.CALL, "_[?_]" if optional else "_[_]", [target, key], sign)
        name = self._name()
        if optional:
            field = replace(self._node(ExprKind.LITERAL, "", [], name), value=name.text)
            return self._node(ExprKind.CALL, "_?._", [target, field], sign)
        if bracket := self._accept("("):
            return self._method(target, name.text, self._arguments(), bracket)
        return self._node(ExprKind.FIELD, name.text, [target], sign)

    def _method(self, target: Expr, name: str, arguments: list[Expr], bracket: CelToken) -> Expr:
        qualified = f"{target.name}.{name}" if target.kind is ExprKind.NAME else ""
        if qualified == "cel.bind" and len(arguments) == 3:
            node = self._macro(name, arguments[:1], arguments[1:], bracket)
        elif count := _MACRO_VARIABLES.get((name, len(arguments))):
            node = self._macro(name, arguments[:count], [target, *arguments[count:]], bracket)
        elif qualified in OVERLOADS:
            node = self._node(ExprKind.CALL, qualified, arguments, bracket)
        else:
            node = self._node(ExprKind.CALL, f".{name}", [target, *arguments], bracket)
        return replace(node, span=(target.span[0], self._end))

    def _macro(self, name: str, variables: list[Expr], operands: list[Expr], bracket: CelToken) -> Expr:
        names = tuple(variable.name for variable in variables)
        for index, variable in enumerate(variables):
            if variable.kind is not ExprKind.NAME:
                raise self._fault(variable.at, "argument must be a simple name")
            if variable.name in names[:index]:
                raise self._fault(variable.at, f"duplicate variable name: {variable.name}")
        return replace(self._node(ExprKind.MACRO, name, operands, bracket), variables=names)

    def _primary(self) -> Expr:
        first = self._next
        if self._accept("("):
            node = self.expression()
            self.expect(")")
        elif self._accept("["):
            node = self._node(ExprKind.LIST, "", self._items("]"), first)
        elif self._accept("{"):
            node = self._node(ExprKind.MAP, "", self._items("}"), first)
        elif self._accept(".") or first.kind == "name":
            node = self._name_or_function()
        elif first.kind != "sign" or self._at_negative_number():
            node = self._literal()
        else:
            raise self._unexpected(_OPERAND)
        return replace(node, span=(first.start, self._end))

    def _literal(self) -> Expr:
        minus, token = self._accept("-"), self._take()
        node = self._node(ExprKind.LITERAL, "", [], minus or token)
        try:
            return replace(node, value=literal_value(token, -1 if minus else 1))
        except ValueError:
            raise self._fault(node.at, f"invalid {token.kind} literal") from None

    def _name_or_function(self) -> Expr:
        name = self._name()
        if name.text in _RESERVED:
            raise self._fault(name.start, f"reserved identifier: {name.text}")
        if not (bracket := self._accept("(")):
            return self._node(ExprKind.NAME, name.text, [], name)
        arguments = self._arguments()
        if name.text != "has" or len(arguments) != 1:
            return self._node(ExprKind.CALL, name.text, arguments, bracket)
        if arguments[0].kind is not ExprKind.FIELD:
            raise self._fault(arguments[0].at, "invalid argument to has() macro")
        return replace(arguments[0], kind=ExprKind.HAS, at=bracket.start)

    def _arguments(self) -> list[Expr]:
        arguments = [] if self._next.text == ")" else [self.expression()]
        while self._accept(","):
            arguments.append(self.expression())
        self.expect(")")
        return arguments

    def _items(self, closing: str) -> list[Expr]:
        items = []
        while self._next.text != closing:
            optional = self._accept("?")
            if closing == "}":
                items.append(self.expression())
                self.expect(":")
            item = self.expression()
            items.append(self._node(ExprKind.IF_PRESENT, "", [item], optional) if optional else item)
            if not self._accept(","):
                break
        self.expect(closing)
        return items

    def _node(self, kind: ExprKind, name: str, operands: Sequence[Expr], token: CelToken) -> Expr:
        depth = 1 + max((operand.depth for operand in operands), default=0)
        if depth > MAX_DEPTH:
            raise self._fault(token.start, _TOO_DEEP)
        start = min(token.start, operands[0].span[0]) if operands else token.start
        return Expr(kind, name, tuple(operands), token.start, (start, self._end), depth)

    @property
    def _next(self) -> CelToken:
        return self._unread[-1]

    def _at_negative_number(self) -> bool:
        return self._next.text == "-" and self._unread[-2].kind in ("int", "double")

    def _take(self) -> CelToken:
        token = self._unread.pop()
        self._end = token.start + len(token.text)
        return token

    def _accept(self, sign: str) -> CelToken | None:
        return self._take() if self._next.text == sign else None

    def _name(self) -> CelToken:
        if self._next.kind != "name":
            raise self._unexpected("IDENTIFIER")
        return self._take()

    def _unexpected(self, expected: str) -> SelectorCompileError:
        token = self._next
        return self._fault(token.start, f"Syntax error: mismatched input '{token.text}' expecting {expected}")

    def _fault(self, at: int, message: str) -> SelectorCompileError:
        return compilation_failed(self._text, (at, message))
