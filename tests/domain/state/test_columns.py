"""Packed columns round-trip their values, and return equal values as one object."""

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.state.snapshots.columns import DictionaryColumn, IntegerColumn, PodColumns, UidColumn
from support.objects.build import MemoryLog, group, node, pod

WORDS = st.lists(st.none() | st.sampled_from("abc"))
INT64 = st.integers(-(2**63), 2**63 - 1)


@given(WORDS)
def test_distinct_column_round_trips_and_stores_each_value_once(column: list[str | None]) -> None:
    packed = DictionaryColumn.of(column)
    assert packed.read() == column
    assert packed.values == list(dict.fromkeys(column))
    assert packed.mask_where(lambda word: word is None).tolist() == [word is None for word in column]


def test_distinct_column_interns_equal_values_to_a_known_object() -> None:
    parts = ["default/", "g"]
    packed = DictionaryColumn.of(["".join(parts) for _ in range(3)] + [None])
    known = "".join(parts)
    first, second, third, none = packed.read({known: known})
    assert first is second is third is known
    assert none is None


@given(st.lists(st.tuples(INT64, INT64 | st.none())))
def test_number_columns_round_trip_and_share_equal_int_objects(pairs: list[tuple[int, int | None]]) -> None:
    first = [one for one, _ in pairs]
    second = [one if other is None else other for one, other in pairs]
    read = IntegerColumn.of(first).read()
    beside = IntegerColumn.of(second).read_sharing_with(IntegerColumn.of(first), read)
    assert (read, beside) == (first, second)
    assert all(one is other for one, other in zip(read, beside, strict=True) if one == other)


@given(st.lists(st.binary(min_size=16, max_size=16) | st.text()))
def test_uid_column_round_trips_binary_and_string_uids(column: list[bytes | str]) -> None:
    assert UidColumn.of(column).read() == column


@pytest.mark.parametrize(
    ("column", "text"),
    [
        pytest.param(
            DictionaryColumn(["a"], DictionaryColumn.of([1, 2]).packed), "does not have", id="a value too few"
        ),
        pytest.param(
            DictionaryColumn([], DictionaryColumn.of([1]).packed + b"\1\0\0\0"),
            "does not have",
            id="no values",
        ),
        pytest.param(
            DictionaryColumn(["a", "b"], b"\xff\xff\xff\xff"), "does not have", id="before the first"
        ),
        pytest.param(DictionaryColumn(["a"], b"\0\0\0"), "buffer size", id="torn"),
        pytest.param(IntegerColumn(b"\0\0\0"), "buffer size", id="torn numbers"),
        pytest.param(UidColumn(b"\0", {}), "buffer size", id="torn uids"),
        pytest.param(UidColumn(bytes(16), {1: "a"}), "does not have", id="a uid for nobody"),
    ],
)
def test_reading_corrupt_column_raises_value_error(
    column: DictionaryColumn[str] | IntegerColumn | UidColumn, text: str
) -> None:
    with pytest.raises(ValueError, match=text):
        column.read()


def test_pod_columns_of_different_lengths_raise_value_error() -> None:
    table = PodColumns.of(list(MemoryLog(pod("a")).state.pods.values()))
    with pytest.raises(ValueError, match="differ in length"):
        msgspec.structs.replace(table, keys=["default/a", "default/b"]).read({})


def test_pods_round_trip_through_pod_columns() -> None:
    story = MemoryLog(
        node("n"),
        group("g", 2),
        pod("a", group="g", node="n"),
        pod("b", group="g", labels={"app": "x"}),
        pod("c"),
    )
    pods = list(story.state.pods.values())
    assert PodColumns.of(pods).read({}) == pods
