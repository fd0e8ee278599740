import re
import subprocess
import sys
from contextlib import suppress
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.devices.cel.compiler import compile_tree
from ganger.domain.devices.cel.errors import SelectorCompileError, SelectorRuntimeError
from ganger.domain.devices.cel.parser import parse
from ganger.domain.devices.cel.selector import compile_selector
from ganger.domain.devices.cel.values import CelRun
from ganger.domain.devices.cel.view import device_view

ATTRIBUTES = {
    "model": {"string": "a100"},
    "numa": {"int": 0},
    "cuda": {"version": "8.0.0"},
    "links": {"ints": [1, 2]},
}
GPU = device_view("d", {"attributes": ATTRIBUTES, "capacity": {"memory": {"value": "1.5Gi"}}})
OWN = "device.attributes['d']"
BIG = "device.capacity['d'].memory.isGreaterThan(quantity('80Gi'))"


@pytest.mark.parametrize(
    ("expression", "part", "error", "reads"),
    [
        pytest.param(
            "true && device.driver == 'e' && false",
            "device.driver == 'e'",
            None,
            ['driver is "d"'],
            id="first",
        ),
        pytest.param(f"true && (true && {BIG})", BIG, None, ["capacity d/memory is 1536Mi"], id="nested"),
        pytest.param(
            f"true && {OWN}.x", f"{OWN}.x", "no such key: x", ["attribute d/x is missing"], id="error"
        ),
        pytest.param(f"{OWN}.x && !true", "!true", None, [], id="false wins over an error"),
        pytest.param(f"'x' in {OWN}", f"'x' in {OWN}", None, ["attribute d/x is missing"], id="in"),
        pytest.param(
            "cel.bind(a, device.attributes[device.driver], has(a.model) && (a.numa > 0 || !has(a.cuda)))",
            "(a.numa > 0 || !has(a.cuda))",
            None,
            ["attribute d/numa is 0", "attribute d/cuda is 8.0.0"],
            id="bound",
        ),
        pytest.param(
            f"cel.bind(a, {OWN}, a.links.all(a, has(a.x)))",
            "a.links.all(a, has(a.x))",
            None,
            ["attribute d/links is [1, 2]"],
            id="a variable hides another",
        ),
    ],
)
def test_mismatch_names_the_failing_subexpression_and_values_it_read(
    expression: str, part: str, error: str | None, reads: list[str]
) -> None:
    found = compile_selector(expression).explain_mismatch(GPU)
    assert found is not None
    assert (found.part, found.error, list(map(str, found.reads))) == (part, error, reads)


@pytest.mark.parametrize(
    "expression",
    [
        pytest.param(" && ".join(["true"] * 1200), id="a long chain"),
        pytest.param("(" * 49 + "true" + ")" * 49, id="the deepest nesting"),
        pytest.param(f"{OWN}.model in {[f'a{n}' for n in range(1000)]}", id="a long list"),
        pytest.param(
            f"{OWN}.model.matches('^({'|'.join(f'a{n}' for n in range(1000))})$')", id="a long pattern"
        ),
        pytest.param(f"!'{'a' * 64}b'.matches('^(a+)+$')", id="no backtracking"),
        pytest.param(f"semver('{2**64 - 1}.0.0').major() == -1", id="an int has 64 bits"),
        pytest.param(f"{OWN}.map(k, k) == {sorted(ATTRIBUTES)}", id="keys are sorted"),
        pytest.param("device.capacity['d'].memory.isInteger()", id="capacity is canonical"),
        pytest.param(f"!({OWN}.cuda in ['8.0.0'])", id="a version is not among strings"),
    ],
)
def test_long_deep_and_edge_case_selectors_match_the_device(expression: str) -> None:
    assert compile_selector(expression).explain_mismatch(GPU) is None


@pytest.mark.parametrize(
    ("expression", "message"),
    [
        pytest.param("true //" + "é" * 5200, "10240 bytes", id="length"),
        pytest.param("(" * 5000, "recursion limit", id="brackets"),
        pytest.param("f(" * 5000, "recursion limit", id="calls"),
        pytest.param("a?b:" * 2000, "recursion limit", id="conditions"),
        pytest.param("1" + "+1" * 5000, "recursion limit", id="sums"),
        pytest.param("a" + ".a" * 5000, "recursion limit", id="fields"),
        pytest.param("9" * 9000, "invalid int", id="digits"),
        pytest.param("''.matches('((a{999}){999}){999}')", "invalid matches", id="repeats"),
        pytest.param(f"''.matches('{'(' * 4000}')", "invalid matches", id="groups"),
        pytest.param(r"''.matches(r'\p{Greek}')", "invalid matches", id="scripts"),
        pytest.param("timestamp(0) == timestamp(0)", "undeclared", id="timestamps"),
        pytest.param("format.named('uuid').hasValue()", "undeclared", id="named formats"),
    ],
)
def test_oversized_or_unsupported_selectors_fail_to_compile(expression: str, message: str) -> None:
    with pytest.raises(SelectorCompileError, match=message):
        compile_selector(expression)


@pytest.mark.parametrize(
    "value",
    [
        pytest.param("[" + "[1, 2, 3].all(x, " * 30 + "true" + ")" * 30 + "]", id="loops"),
        pytest.param("['ab']" + ".map(x, x + x)" * 40, id="strings that double"),
        pytest.param("[1]" + ".map(x, [x, x])" * 40, id="lists that share items"),
        pytest.param("[1]" + ".map(x, [[[[[[[[x]]]]]]]])" * 30, id="deep values"),
        pytest.param("['abc']" + ".map(x, x.replace('', x))" * 10, id="replace"),
        pytest.param("lists.range(9223372036854775807)", id="range"),
        pytest.param("lists.range(9000).distinct()", id="distinct"),
        pytest.param(f"'{'a' * 9000}'.findAll('a*b')", id="search"),
        pytest.param("[lists.range(99).all(x, ''.matches('(' + ''))]", id="bad patterns"),
    ],
)
def test_cost_limit_aborts_an_expensive_selector_despite_caching(value: str) -> None:
    for _ in range(2):
        with pytest.raises(SelectorRuntimeError, match="cost limit"):
            compile_selector(f"size({value}) > 0 || true").matches(GPU)


@pytest.mark.parametrize(
    ("device", "message"),
    [
        ({"attributes": {"a": {"version": "1"}}}, "attribute a: parse semantic version: No Major"),
        ({"attributes": {"a": {"int": "1"}}}, "attribute a: unsupported attribute value"),
        ({"attributes": {"a": None}}, "attribute a: unsupported attribute value"),
        ({"capacity": {"a": {"value": "x"}}}, "capacity a: quantities must match"),
    ],
)
def test_invalid_device_value_fails_only_selectors_that_read_it(device: dict[str, Any], message: str) -> None:
    view = device_view("d", device)
    selector = compile_selector("has(device.attributes.d.a) || has(device.capacity.d.a)")
    with pytest.raises(SelectorRuntimeError, match=message):
        selector.matches(view)
    assert message in str(selector.explain_mismatch(view))
    assert compile_selector("!has(device.attributes.d.b)").matches(view)


@given(
    st.sampled_from(
        [OWN, "device.attributes.e", "device.attributes[device.driver]", "dyn(device).attributes.d"]
    ),
    st.sampled_from(
        [
            "m.a == 1",
            "has(m.a)",
            "'b' in m",
            "m.?a == m[?'b']",
            "size(m) == 1",
            "m['a' + ''] == 1",
            "m[m.b] == 1",
        ]
    ),
    st.sampled_from("de"),
    st.dictionaries(
        st.sampled_from(["a", "b", "d/a", "e/a"]),
        st.sampled_from([{"int": 1}, {"bool": True}, {"string": "a"}]),
    ),
)
def test_cached_selector_result_equals_evaluation_on_the_whole_device(
    domain: str, test: str, driver: str, attributes: dict[str, Any]
) -> None:
    text, view = f"cel.bind(m, {domain}, {test})", device_view(driver, {"attributes": attributes})
    try:
        expected = compile_tree(parse(text))(CelRun(view.to_cel_value()))
    except SelectorRuntimeError as error:
        expected = str(error)
    found = compile_selector(text).explain_mismatch(view)
    assert (found is None or found.error or False) == expected


@given(
    st.lists(st.sampled_from([OWN, *"( ) [ ] { } . ? : , - ! && == in 1 'a' ' \\ x .all( has( dyn(".split()]))
)
def test_any_expression_evaluates_or_raises_a_compile_error(words: list[str]) -> None:
    with suppress(SelectorCompileError):
        compile_selector(" ".join(words)).explain_mismatch(GPU)


def test_a_duration_in_a_selector_may_be_as_long_as_the_api_server_allows() -> None:
    assert compile_selector(f"duration('{'1s' * 600}') == duration('10m')").matches(GPU)


PATTERNS = st.recursive(
    st.sampled_from(["a", "b", ".", "[^a]", r"\d", "^a", "b$", r"\ba", "(?i:A)"]),
    lambda inner: st.builds(
        str.format, st.sampled_from("{}{} {}|{} ({})*({}) ({})+? ({}){{1,2}}".split()), inner, inner
    ),
    max_leaves=6,
)


@given(PATTERNS, st.text("ab1 ", max_size=8))
def test_cel_regex_functions_agree_with_pythons_re(pattern: str, text: str) -> None:
    found = [each[0] for each in re.finditer(pattern, text)]
    assert compile_selector(f"'{text}'.findAll(r'{pattern}') == {found}").matches(GPU)
    assert compile_selector(f"'{text}'.matches(r'{pattern}')").matches(GPU) is bool(found)


def test_the_compiler_is_not_imported_before_it_is_used() -> None:
    code = "import sys, ganger.domain.devices.cel.selector; print(*sys.modules)"
    assert "cel.library" not in subprocess.check_output([sys.executable, "-c", code], text=True)
