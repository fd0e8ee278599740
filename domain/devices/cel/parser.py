"""From tokens to a tree, by recursive descent. Source: the CEL language definition, Syntax and Macros."""

from collections.abc import Sequence

from msgspec.structs import replace

from ganger.domain.devices.cel.errors import SelectorCompileError, compilation_error
from ganger.domain.devices.cel.lexer import END, CelToken, literal_value, tokenize
from ganger.domain.devices.cel.library.registry import OVERLOADS
from ganger.domain.devices.cel.syntax import Expr, ExprKind

MAX_DEPTH = 50
"""The deepest tree, so that every walk stays well below Python's limit of recursion."""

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
"""The number of a macro's variables, by its name and the number of its arguments."""


def parse(text: str) -> Expr:
    """Parse `text` into a tree. Raises SelectorCompileError at the first fault."""
    parser = _CelParser(text)
    tree = parser.parse_expression()
    parser.expect(END)
    return tree


class _CelParser:
    def __init__(self, text: str) -> None:
        self._text = text
        self._unread = tokenize(text)[::-1]
        self._end = 0
        self._nesting = 0

    def parse_expression(self) -> Expr:
        condition = self._parse_binary(0)
        if not (mark := self._take_token_if_equal("?")):
            return condition
        self._nesting += 1
        chosen = self._parse_binary(0)
        self.expect(":")
        otherwise = self.parse_expression()
        self._nesting -= 1
        return self._build_node(ExprKind.CALL, "_?_:_", [condition, chosen, otherwise], mark)

    def expect(self, sign: str) -> None:
        """Take the token `sign`, or raise the syntax error in the words of Kubernetes' parser."""
        if self._take_token_if_equal(sign):
            return
        found, expected = self._next_token, sign if sign == END else f"'{sign}'"
        # That parser calls a sign missing only if it would complete the whole expression. A colon would not.
        if found.text == END and sign != ":" and self._nesting == 1:
            raise self._error_at(found.start, f"Syntax error: missing {expected} at '{END}'")
        # It calls a token extraneous if `sign` comes right after it. `_unread` ends with the next token.
        if found.text != END and self._unread[-2].text == sign:
            raise self._error_at(
                found.start, f"Syntax error: extraneous input '{found.text}' expecting {expected}"
            )
        raise self._unexpected_token_error(expected)

    def _parse_binary(self, lowest: int) -> Expr:
        self._nesting += 1
        if self._nesting > MAX_DEPTH:
            raise self._error_at(self._next_token.start, _TOO_DEEP)
        left = self._parse_unary()
        while (level := _PRECEDENCE.get(self._next_token.text, -1)) >= lowest:
            sign = self._take_token()
            operands = [left, self._parse_binary(level + 1)]
            while sign.text in ("&&", "||") and self._take_token_if_equal(sign.text):
                operands.append(self._parse_binary(level + 1))
            left = self._build_node(
                ExprKind.CALL, "@in" if sign.text == "in" else f"_{sign.text}_", operands, sign
            )
        self._nesting -= 1
        return left

    def _parse_unary(self) -> Expr:
        sign, count = self._next_token, 0
        if sign.text in ("!", "-") and not self._at_negative_number():
            while self._take_token_if_equal(sign.text):
                count += 1
        operand = self._parse_primary()
        while self._next_token.text in (".", "["):
            operand = self._parse_field_index_or_method(operand)
        return self._build_node(ExprKind.CALL, f"{sign.text}_", [operand], sign) if count % 2 else operand

    def _parse_field_index_or_method(self, target: Expr) -> Expr:
        sign, optional = self._take_token(), self._take_token_if_equal("?")
        if sign.text == "[":
            key = self.parse_expression()
            self.expect("]")
            return self._build_node(ExprKind.CALL, "_[?_]" if optional else "_[_]", [target, key], sign)
        name = self._take_identifier()
        if optional:
            field = replace(self._build_node(ExprKind.LITERAL, "", [], name), value=name.text)
            return self._build_node(ExprKind.CALL, "_?._", [target, field], sign)
        if bracket := self._take_token_if_equal("("):
            return self._build_method_call(target, name.text, self._parse_arguments(), bracket)
        return self._build_node(ExprKind.FIELD, name.text, [target], sign)

    def _build_method_call(self, target: Expr, name: str, arguments: list[Expr], bracket: CelToken) -> Expr:
        qualified = f"{target.name}.{name}" if target.kind is ExprKind.NAME else ""
        if qualified == "cel.bind" and len(arguments) == 3:
            node = self._build_macro(name, arguments[:1], arguments[1:], bracket)
        elif count := _MACRO_VARIABLES.get((name, len(arguments))):
            node = self._build_macro(name, arguments[:count], [target, *arguments[count:]], bracket)
        elif qualified in OVERLOADS:
            node = self._build_node(ExprKind.CALL, qualified, arguments, bracket)
        else:
            node = self._build_node(ExprKind.CALL, f".{name}", [target, *arguments], bracket)
        return replace(node, span=(target.span[0], self._end))

    def _build_macro(self, name: str, variables: list[Expr], operands: list[Expr], bracket: CelToken) -> Expr:
        names = tuple(variable.name for variable in variables)
        for index, variable in enumerate(variables):
            if variable.kind is not ExprKind.NAME:
                raise self._error_at(variable.at, "argument must be a simple name")
            if variable.name in names[:index]:
                raise self._error_at(variable.at, f"duplicate variable name: {variable.name}")
        return replace(self._build_node(ExprKind.MACRO, name, operands, bracket), variables=names)

    def _parse_primary(self) -> Expr:
        first = self._next_token
        if self._take_token_if_equal("("):
            node = self.parse_expression()
            self.expect(")")
        elif self._take_token_if_equal("["):
            node = self._build_node(ExprKind.LIST, "", self._parse_list_or_map_items("]"), first)
        elif self._take_token_if_equal("{"):
            node = self._build_node(ExprKind.MAP, "", self._parse_list_or_map_items("}"), first)
        elif self._take_token_if_equal(".") or first.kind == "name":
            node = self._parse_name_or_call()
        elif first.kind != "sign" or self._at_negative_number():
            node = self._parse_literal()
        else:
            raise self._unexpected_token_error(_OPERAND)
        return replace(node, span=(first.start, self._end))

    def _parse_literal(self) -> Expr:
        minus, token = self._take_token_if_equal("-"), self._take_token()
        node = self._build_node(ExprKind.LITERAL, "", [], minus or token)
        try:
            return replace(node, value=literal_value(token, -1 if minus else 1))
        except ValueError:
            raise self._error_at(node.at, f"invalid {token.kind} literal") from None

    def _parse_name_or_call(self) -> Expr:
        name = self._take_identifier()
        if name.text in _RESERVED:
            raise self._error_at(name.start, f"reserved identifier: {name.text}")
        if not (bracket := self._take_token_if_equal("(")):
            return self._build_node(ExprKind.NAME, name.text, [], name)
        arguments = self._parse_arguments()
        if name.text != "has" or len(arguments) != 1:
            return self._build_node(ExprKind.CALL, name.text, arguments, bracket)
        if arguments[0].kind is not ExprKind.FIELD:
            raise self._error_at(arguments[0].at, "invalid argument to has() macro")
        return replace(arguments[0], kind=ExprKind.HAS, at=bracket.start)

    def _parse_arguments(self) -> list[Expr]:
        arguments = [] if self._next_token.text == ")" else [self.parse_expression()]
        while self._take_token_if_equal(","):
            arguments.append(self.parse_expression())
        self.expect(")")
        return arguments

    def _parse_list_or_map_items(self, closing: str) -> list[Expr]:
        items = []
        while self._next_token.text != closing:
            optional = self._take_token_if_equal("?")
            if closing == "}":
                items.append(self.parse_expression())
                self.expect(":")
            item = self.parse_expression()
            items.append(self._build_node(ExprKind.IF_PRESENT, "", [item], optional) if optional else item)
            if not self._take_token_if_equal(","):
                break
        self.expect(closing)
        return items

    def _build_node(self, kind: ExprKind, name: str, operands: Sequence[Expr], token: CelToken) -> Expr:
        depth = 1 + max((operand.depth for operand in operands), default=0)
        if depth > MAX_DEPTH:
            raise self._error_at(token.start, _TOO_DEEP)
        start = min(token.start, operands[0].span[0]) if operands else token.start
        return Expr(kind, name, tuple(operands), token.start, (start, self._end), depth)

    @property
    def _next_token(self) -> CelToken:
        return self._unread[-1]

    def _at_negative_number(self) -> bool:
        return self._next_token.text == "-" and self._unread[-2].kind in ("int", "double")

    def _take_token(self) -> CelToken:
        token = self._unread.pop()
        self._end = token.start + len(token.text)
        return token

    def _take_token_if_equal(self, sign: str) -> CelToken | None:
        return self._take_token() if self._next_token.text == sign else None

    def _take_identifier(self) -> CelToken:
        if self._next_token.kind != "name":
            raise self._unexpected_token_error("IDENTIFIER")
        return self._take_token()

    def _unexpected_token_error(self, expected: str) -> SelectorCompileError:
        token = self._next_token
        return self._error_at(
            token.start, f"Syntax error: mismatched input '{token.text}' expecting {expected}"
        )

    def _error_at(self, at: int, message: str) -> SelectorCompileError:
        return compilation_error(self._text, (at, message))
