"""Reading manifests: exact numbers, several documents, lists, and what is malformed."""

import re
from decimal import Decimal
from typing import Any

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.errors import BadRequest
from ganger.interpreting.admission import documents
from ganger.interpreting.admission.documents import parse_json_value, read_documents


def values(text: str | bytes) -> list[Any]:
    return [document.value for document in read_documents(text, "f.yaml")]


@pytest.mark.parametrize(
    ("written", "value"),
    [
        ("0.5", Decimal("0.5")),
        ("1.0000000000000000001", Decimal("1.0000000000000000001")),
        ("1e3", Decimal("1e3")),
        (".5", Decimal("0.5")),
        ("9223372036854775807", 9223372036854775807),
        ("-12", -12),
        ("0x1f", 31),
        ("017", 15),
        ("0o17", 15),
        ("1_000", 1000),
        ("'0.5'", "0.5"),
        ("1:30", "1:30"),
        ("1.2.3", "1.2.3"),
        ("100m", "100m"),
        ("4Gi", "4Gi"),
        ("2026-01-01T00:00:00Z", "2026-01-01T00:00:00Z"),
        ("2026-01-01", "2026-01-01"),
        ("true", True),
        ("on", True),
        ("No", False),
        ("y", True),
        ("N", False),
        ("'y'", "y"),
        ("12e4567", "12e4567"),
        ("1e" + "7" * 38, "1e" + "7" * 38),
        ("0x" + "f" * 40, "0x" + "f" * 40),
        ("0x_", "0x_"),
        ("~", None),
        ("", None),
        ("!!str 5", "5"),
        ("[1, {a: b}]", [1, {"a": "b"}]),
    ],
)
def test_yaml_scalars_parse_to_the_expected_type_and_exact_value(written: str, value: Any) -> None:
    read = values(f"a: {written}")[0]["a"]
    assert read == value
    assert type(read) is type(value)


def test_json_numbers_are_parsed_without_losing_precision() -> None:
    assert values('{"a": 0.1, "b": 1e3, "c": 9223372036854775808, "d": [1.50]}') == [
        {"a": Decimal("0.1"), "b": Decimal("1e3"), "c": 9223372036854775808, "d": [Decimal("1.50")]}
    ]


def test_yaml_mapping_keys_are_always_read_as_strings() -> None:
    assert values("1: a\ntrue: b\n0.5: c\nnull: d") == [{"1": "a", "true": "b", "0.5": "c", "null": "d"}]


def test_each_document_records_its_index_and_line_in_the_file() -> None:
    found = read_documents("# first\na: 1\n---\n---\n# empty\n---\n\nb: 2\n", "f.yaml")
    assert [(document.value, document.index, document.line) for document in found] == [
        ({"a": 1}, 1, 2),
        ({"b": 2}, 4, 8),
    ]
    assert found[1].location == "f.yaml, document 4, line 8"


@pytest.mark.parametrize("text", ["", "\n", "---\n", "# nothing\n", b""])
def test_empty_or_comment_only_input_yields_no_documents(text: str | bytes) -> None:
    assert values(text) == []


def test_nested_list_objects_are_flattened_into_their_items() -> None:
    text = """
kind: List
apiVersion: v1
items:
  - {kind: Pod, name: a}
  - {kind: PodList, apiVersion: v1, items: [{name: b}, {kind: Other, apiVersion: v2, name: c}]}
"""
    assert values(text) == [
        {"kind": "Pod", "name": "a"},
        {"apiVersion": "v1", "kind": "Pod", "name": "b"},
        {"apiVersion": "v2", "kind": "Other", "name": "c"},
    ]


def test_yaml_aliases_and_merge_keys_are_expanded_into_copies() -> None:
    text = (
        "base: &b {x: 1, w: 2}\nall: {<<: *b, w: 3}\nmany: {<<: [{x: 7}, *b], z: 0}\nsame: [*b, *b]\n"
        "twice: {<<: {x: 8}, <<: *b}"
    )
    read = values(text)[0]
    assert read["all"] == {"x": 1, "w": 3}
    assert read["many"] == {"x": 7, "w": 2, "z": 0}
    assert read["twice"] == {"x": 8, "w": 2}
    assert read["same"][0] == read["same"][1]
    assert read["same"][0] is not read["same"][1]


YAML = "tag:yaml.org,2002:"
BILLION_LAUGHS = "\n".join(
    f"{name}: &{name} [{', '.join([f'*{before}' if before else 'x'] * 10)}]"
    for before, name in zip(["", *"abcdefg"], "abcdefgh", strict=True)
)


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("a: [1,\nb: {", "document 1, line 3, column 1: did not find expected node content"),
        ("a: 1\nb:\n  - c\n d: 2", "document 1, line 4, column 2: did not find expected key"),
        (
            "a:\n\t- b",
            (
                "document 1, line 2, column 1: found character that cannot start any token: "
                "indent with spaces, not with tabs"
            ),
        ),
        (
            "```yaml",
            (
                "document 1, line 1, column 1: found character that cannot start any token: "
                "remove the lines with ```"
            ),
        ),
        (
            "a:\xa0b\nc: d",
            (
                "document 1, line 2, column 2: mapping values are not allowed in this context: "
                "replace the no-break spaces (U+00A0) with spaces"
            ),
        ),
        (
            "a: 1\n---\nb: 1\n---\nc: ]",
            "document 3, line 5, column 4: did not find expected node content",
        ),
        ("a: *b", "document 1, line 1, column 4: found undefined alias"),
        ("a: 1\nb: 2\na: 3", "document 1, line 3, column 1: duplicate key 'a'"),
        (
            '{"a": {"b": 1, "b": 2}}',
            "document 1, line 1, column 16: duplicate key 'b'",
        ),
        ("a: {[1]: 2}", "document 1, line 1, column 5: a key must be a string"),
        (
            "a: {{ .Values.x }}",
            "document 1, line 1, column 5: a key must be a string: fill in the placeholder {{ ... }} first",
        ),
        ("a: {<<: 1}", "document 1, line 1, column 9: only mappings can be merged"),
        ("a: .inf", "document 1, line 1, column 4: .inf is not a number"),
        ("a: !!float 1e400", "document 1, line 1, column 4: 1e400 is out of range"),
        ("a: 1e-" + "7" * 38, "document 1, line 1, column 4: 1e-77777777777777777 is out of range"),
        (f"a: {'9' * 301}", "document 1, line 1, column 4: the number has too many digits"),
        (
            "a: !!python/name:os.system",
            f"document 1, line 1, column 4: the tag {YAML}python/name:os.system is not supported",
        ),
        ("- a", "document 1, line 1: must be an object with fields"),
        ("hello", "document 1, line 1: must be an object with fields"),
        ("a: 1\n---\n[]", "document 2, line 3: must be an object with fields"),
        ("{kind: List, items: [1]}", "document 1, line 1: items[0]: must be an object with fields"),
        (
            "{kind: List, items: [{}, {kind: PodList, items: ['...']}]}",
            "document 1, line 1: items[1].items[0]: must be an object with fields",
        ),
        ("a: &a [*a]", "document 1, line 1, column 4: it is nested too deep"),
        (b"ok: 1\na: \xff", "line 2, column 4: not UTF-8"),
    ],
)
def test_malformed_input_is_rejected_with_its_location_and_reason(text: str | bytes, complaint: str) -> None:
    with pytest.raises(BadRequest) as refused:
        read_documents(text, "f.yaml")
    assert str(refused.value) == f"f.yaml, {complaint}"


@pytest.mark.parametrize("read", [read_documents, parse_json_value])
@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        pytest.param(r'{"a": [{"b": "x\ud83d"}]}', r'a[0].b: Invalid value: "x\ud83d"', id="a value"),
        pytest.param(r'{"a": {"\udc00": 1}}', r'a: Invalid value: "\udc00"', id="the name of a field"),
        pytest.param(r'{"a": "\ude00\ud83d"}', r'a: Invalid value: "\ude00\ud83d"', id="the halves swapped"),
        pytest.param(
            r'{"a": "\ud83d\ude00", "b": "\uDEAD"}', r'b: Invalid value: "\udead"', id="after a whole"
        ),
    ],
)
def test_lone_unicode_surrogate_is_rejected_with_its_field_path(read: Any, text: str, complaint: str) -> None:
    """No encoding has it, so that neither the log nor an answer can."""
    with pytest.raises(BadRequest) as refused:
        read(text, "f.json")
    assert str(refused.value) == f"f.json: {complaint}: half of a surrogate pair is not a character"


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("[" * 3000, id="deep lists"),
        pytest.param('{"a":' * 3000, id="deep mappings"),
        pytest.param('{"a":' * 101 + "1" + "}" * 101, id="a little too deep"),
        pytest.param("[" * 1_000_000, id="deeper than the stack"),
        pytest.param("- " * 100_000, id="deep without brackets"),
        pytest.param(f"a: &a {'x' * 100_000}\nb: [{'*a,' * 1000}]", id="a long text, repeated"),
        pytest.param(BILLION_LAUGHS, id="a billion laughs"),
        pytest.param("a: b\x00", id="control character"),
    ],
)
def test_deep_nesting_alias_bombs_and_nul_bytes_are_rejected(text: str) -> None:
    with pytest.raises(BadRequest, match=r"^f\.yaml, document 1, line \d+, column \d+: "):
        read_documents(text, "f.yaml")


@pytest.mark.parametrize(
    "text",
    [
        pytest.param("\n".join(f"a{n}: 1" for n in range(50)), id="keys"),
        pytest.param("a: [" + "[]," * 100 + "]", id="lists"),
        pytest.param("---\n" * 101, id="documents"),
        pytest.param("a: &a 1\nb: [" + "*a," * 100 + "]", id="aliases"),
        pytest.param("a: &a {b: 1}\nc: {" + "<<: *a, " * 50 + "}", id="merges"),
    ],
)
def test_yaml_with_more_values_than_the_limit_is_rejected(text: str) -> None:
    with pytest.raises(BadRequest, match=r"more than 100 values: use JSON|aliases expand to too many values"):
        read_documents(text, "f.yaml", most_of_yaml=100)
    assert read_documents(text, "f.yaml", most_of_yaml=1000) is not None


@pytest.mark.parametrize(
    ("items", "times", "end", "complaint"),
    [
        pytest.param(b"{},", 6_000_000, b"", "it has more than 10,000,000 values: split it", id="values"),
        pytest.param(b'"]",', 1_000_000, b"[" * 99, "it is nested too deep", id="deep at its end"),
    ],
)
def test_large_json_is_refused_before_it_is_parsed(items, times, end, complaint) -> None:
    """The text is cut off, so that a parser would have another complaint."""
    with pytest.raises(BadRequest, match=f"^f.yaml: {complaint}$"):
        values(b'{"kind": "List", "items": [' + items * times + end)


def test_brackets_and_commas_in_strings_do_not_count_towards_limits() -> None:
    value = {"a": ['\\"[{x' * 1_000_000, "\\", "[," * 5_100_000]}
    assert values(documents.json.dumps(value)) == [value]


def test_letters_are_text_option_reads_y_and_n_as_strings() -> None:
    [document] = read_documents("{y: n, a: yes}", "f", letters_are_text=True)
    assert document.value == {"y": "n", "a": True}


def test_json_nested_90_levels_deep_is_accepted() -> None:
    assert values('{"a":' * 90 + "1" + "}" * 90)


plain = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**63) | st.text(max_size=8),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=4), inner, max_size=3),
    max_leaves=10,
)


@given(st.dictionaries(st.text(min_size=1, max_size=4), plain, min_size=1))
def test_any_json_object_round_trips_through_the_reader(value: dict[str, Any]) -> None:
    value.pop("kind", None)
    assert values(documents.json.dumps(value)) == [value]


@given(st.text(alphabet=st.sampled_from("ab:{}[]\"'-,&*!|>#%@ \n\t<~1."), max_size=40))
def test_any_text_parses_to_objects_or_is_rejected_with_a_location(text: str) -> None:
    try:
        found = read_documents(text, "f")
    except BadRequest as refused:
        found = []
        assert_place(str(refused))
    assert all(isinstance(document.value, dict) for document in found)


def assert_place(complaint: str) -> None:
    assert re.match(r"f, document \d+(, line \d+(, column \d+)?)?: ", complaint)


def test_the_reader_works_without_libyaml(monkeypatch: pytest.MonkeyPatch) -> None:
    class Slow(yaml.SafeLoader):
        yaml_implicit_resolvers = documents._Loader.yaml_implicit_resolvers

    monkeypatch.setattr(documents, "_Loader", Slow)
    assert values("a: 0.5\nb: on\n---\nc: [2026-01-01, ~]") == [
        {"a": Decimal("0.5"), "b": True},
        {"c": ["2026-01-01", None]},
    ]
    with pytest.raises(BadRequest, match=r"^f\.yaml, document 1, line 2, column 2: "):
        values("a: [1,\n]: 2")
    with pytest.raises(BadRequest, match=r"^f\.yaml, document 1, line 1, column 2: "):
        values("a\x00")
    with pytest.raises(BadRequest, match="nested too deep"):
        values("[" * 1200)
