"""The small parts: key words, the alignment of tables."""

import pytest

from ganger.cli.commands.test import parse_keyword_expression
from ganger.cli.console import align_columns


@pytest.mark.parametrize(
    ("text", "name", "selected"),
    [
        pytest.param("gang", "a gang waits", True, id="a word"),
        pytest.param("GANG", "a gang waits", True, id="in any case"),
        pytest.param("not gang", "a gang waits", False, id="not"),
        pytest.param("gang and pod", "a gang waits", False, id="and"),
        pytest.param("gang or pod", "a gang waits", True, id="or"),
        pytest.param("pod and x or gang", "a gang waits", True, id="and binds tighter"),
        pytest.param("gang and not (pod or node)", "a gang waits", True, id="parentheses"),
        pytest.param("not (gang)", "a gang waits", False, id="not of parentheses"),
    ],
)
def test_keyword_expressions_match_with_and_or_not_and_parentheses(
    text: str, name: str, selected: bool
) -> None:
    assert parse_keyword_expression(text)(name) is selected


@pytest.mark.parametrize("text", ["", "a b", "a and", "(a", "a)", "not", "or a b"])
def test_parse_keywords_rejects_malformed_expressions(text: str) -> None:
    with pytest.raises(ValueError, match=r"\S"):
        parse_keyword_expression(text)


def test_table_columns_align_without_trailing_spaces() -> None:
    assert align_columns([["A", "BB", ""], ["aaa", "", "c"]]) == ["A     BB       <none>", "aaa   <none>   c"]
