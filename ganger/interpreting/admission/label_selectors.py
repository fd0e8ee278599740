"""Label selectors in the syntax of `kubectl get -l`: `app=web,tier!=test,zone in (a,b),!spare`.

Source: k8s.io/apimachinery, labels.Parse.
"""

import re
from collections.abc import Callable, Iterator, Mapping

import msgspec

from ganger.interpreting.admission import names

Labels = Mapping[str, str]
ValueTest = Callable[[str | None], bool]


class SelectorRequirement(msgspec.Struct, frozen=True):
    """One condition of a label or field selector, such as `app=web`.

    `test` is called with the value for `key`, or None if that is missing. `only` is set if exactly one value
    is known to match.
    """

    key: str
    test: ValueTest
    only: str | None = None


LabelSelector = tuple[SelectorRequirement, ...]

_SET = re.compile(r"(?P<key>[^\s!=<>,()]+)\s+(?P<operator>in|notin)\s*\((?P<values>[^()]*)\)")
_COMPARISON = re.compile(r"(?P<key>[^\s!=<>,()]+)\s*(?P<operator>==|=|!=|>|<)\s*(?P<value>[^\s!=<>,()]*)")
_EXISTENCE = re.compile(r"(?P<absent>!?)\s*(?P<key>[^\s!=<>,()]+)")


def parse_label_selector(text: str) -> LabelSelector:
    """The label selector in `text`; an empty one selects everything. Raises ValueError."""
    return tuple(_parse_requirement(part.strip()) for part in _split_requirements(text))


def matches_labels(selector: LabelSelector, labels: Labels) -> bool:
    return all(requirement.test(labels.get(requirement.key)) for requirement in selector)


def make_in_set_predicate(values: frozenset[str], wanted: bool) -> ValueTest:
    """Return a test that a label's value is in `values`; if `wanted` is False, that it is not or is unset."""
    return lambda value: (value in values) == wanted


def _split_requirements(text: str) -> Iterator[str]:
    """The requirements of a label selector, split at commas outside of parentheses."""
    if not text.strip():
        return
    start = 0
    for mark in re.finditer(r"\([^()]*\)|,", text):
        if mark[0] == ",":
            yield text[start : mark.start()]
            start = mark.end()
    yield text[start:]


def _parse_requirement(part: str) -> SelectorRequirement:
    if match := _SET.fullmatch(part):
        values = [value.strip() for value in match["values"].split(",")]
        _validate_key_and_values(match["key"], values)
        return SelectorRequirement(
            match["key"], make_in_set_predicate(frozenset(values), match["operator"] == "in")
        )
    if match := _COMPARISON.fullmatch(part):
        key, operator, value = match["key"], match["operator"], match["value"]
        _validate_key_and_values(key, [value])
        if operator in "<>":
            return SelectorRequirement(key, _make_gt_lt_predicate(operator, value))
        return SelectorRequirement(key, make_in_set_predicate(frozenset([value]), operator != "!="))
    if match := _EXISTENCE.fullmatch(part):
        _validate_key_and_values(match["key"], [])
        absent = bool(match["absent"])
        return SelectorRequirement(match["key"], lambda value: (value is None) == absent)
    raise ValueError(f"unable to parse requirement {part!r}")


def _validate_key_and_values(key: str, values: list[str]) -> None:
    for fault in names.qualified_name_errors(key):
        raise ValueError(f"key {key!r}: {fault}")
    for value in values:
        for fault in names.label_value_errors(value):
            raise ValueError(f"value {value!r}: {fault}")


def _make_gt_lt_predicate(operator: str, bound: str) -> ValueTest:
    if not re.fullmatch(r"-?\d+", bound):
        raise ValueError("for 'Gt', 'Lt' operators, the value must be an integer")
    limit = int(bound)

    def is_beyond_limit(value: str | None) -> bool:
        if value is None or not re.fullmatch(r"-?\d+", value):
            return False
        return int(value) > limit if operator == ">" else int(value) < limit

    return is_beyond_limit
