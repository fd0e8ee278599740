"""Quantities: exact amounts, ceilings, and the form in which the API server prints them."""

import re
from decimal import Decimal
from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.domain.kube.quantities import (
    FORMAT_WRONG,
    SUFFIX_WRONG,
    canonical_milli_quantity,
    canonical_quantity,
    parse_quantity,
    to_milli,
    to_whole_units,
)

DECIMAL = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
BINARY = {"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60}

digits = st.text("0123456789", min_size=1, max_size=18)
numbers = st.builds(
    lambda sign, integer, fraction: f"{sign}{integer}{'.' + fraction if fraction is not None else ''}",
    st.sampled_from(["", "+", "-"]),
    digits,
    st.none() | digits,
)
suffixes = st.sampled_from([*DECIMAL, *BINARY]) | st.builds(
    "{}{}{}".format, st.sampled_from("eE"), st.sampled_from(["", "+", "-"]), st.integers(0, 20)
)
quantities = st.builds(str.__add__, numbers, suffixes)


def exactly(number: str, suffix: str) -> Fraction:
    """The amount by the definition of the notation, before what is finer than nano is rounded up."""
    if suffix in DECIMAL:
        return Fraction(number) * Fraction(10) ** DECIMAL[suffix]
    if suffix in BINARY:
        return Fraction(number) * 2 ** BINARY[suffix]
    return Fraction(number) * Fraction(10) ** int(suffix[1:])


@pytest.mark.parametrize(
    ("text", "canonical"),
    [
        ("0", "0"),
        ("0m", "0"),
        ("-0", "0"),
        ("0.5", "500m"),
        ("500m", "500m"),
        ("1000m", "1"),
        ("1500m", "1500m"),
        ("100.5m", "100500u"),
        ("1000", "1k"),
        ("1500", "1500"),
        ("1000000", "1M"),
        ("-1", "-1"),
        ("+2.50", "2500m"),
        (".5", "500m"),
        ("5.", "5"),
        ("1e3", "1e3"),
        ("1E3", "1e3"),
        ("12345e0", "12345"),
        ("5e-1", "500e-3"),
        ("1e4", "10e3"),
        ("1E", "1E"),
        ("1000E", "1000E"),
        ("0.5Gi", "512Mi"),
        ("1.5Gi", "1536Mi"),
        ("1024Mi", "1Gi"),
        ("1023Ki", "1023Ki"),
        ("1Ki", "1Ki"),
        ("0.5Ki", "512"),
        ("0.1Ki", "102400m"),
        ("-2Gi", "-2Gi"),
        ("1024Ei", "1024Ei"),
        ("9223372036854775807", "9223372036854775807"),
        ("9223372036854775808", "9223372036854775808"),
        ("0.0000000001", "1n"),
        ("-0.0000000001", "-1n"),
        ("1.0000000000000000001", "1000000001n"),
        (1, "1"),
        (4096, "4096"),
        (Decimal("0.5"), "500m"),
        (Decimal("1E+3"), "1e3"),
    ],
)
def test_quantities_are_canonicalized_as_by_the_api_server(text: str | int | Decimal, canonical: str) -> None:
    assert canonical_quantity(text) == canonical


@pytest.mark.parametrize(
    ("text", "in_milli", "in_whole", "stored"),
    [
        ("100.5m", 101, 1, "101m"),
        ("0.5m", 1, 1, "1m"),
        ("0.5", 500, 1, "500m"),
        ("1u", 1, 1, "1m"),
        ("2", 2000, 2, "2"),
        ("1Mi", 1048576000, 1048576, "1Mi"),
        ("0.1Ki", 102400, 103, "102400m"),
        ("9223372036854775807", 9223372036854775807000, 9223372036854775807, "9223372036854775807"),
    ],
)
def test_quantities_round_up_to_milli_and_whole_units(
    text: str, in_milli: int, in_whole: int, stored: str
) -> None:
    assert (to_milli(text), to_whole_units(text), canonical_milli_quantity(text)) == (
        in_milli,
        in_whole,
        stored,
    )


@pytest.mark.parametrize(
    ("text", "complaint"),
    [
        ("", FORMAT_WRONG),
        (".", FORMAT_WRONG),
        ("m", FORMAT_WRONG),
        ("lots", FORMAT_WRONG),
        ("1.1.M", FORMAT_WRONG),
        ("1+1.0M", FORMAT_WRONG),
        (" 1", FORMAT_WRONG),
        ("1 ", FORMAT_WRONG),
        ("1_0", FORMAT_WRONG),
        ("１", FORMAT_WRONG),
        ("0x1", FORMAT_WRONG),
        ("1\n", FORMAT_WRONG),
        ("NaN", FORMAT_WRONG),
        ("0.1mi", SUFFIX_WRONG),
        ("1i", SUFFIX_WRONG),
        ("1ki", SUFFIX_WRONG),
        ("1e", SUFFIX_WRONG),
        ("-3.01e-", SUFFIX_WRONG),
        ("1e1e1", FORMAT_WRONG),
        ("1e" + "9" * 5000, SUFFIX_WRONG),
    ],
)
def test_malformed_quantity_raises_a_format_or_suffix_error(text: str, complaint: str) -> None:
    with pytest.raises(ValueError, match=f"^{re.escape(complaint)}$"):
        parse_quantity(text)


@pytest.mark.parametrize(
    ("texts", "amount"),
    [
        pytest.param(["1e128", "1e400", "1e" + "9" * 19, "9" * 5000, "9" * 120 + "Ei"], 10**128, id="huge"),
        pytest.param(["1e-999999999", f"0.{'0' * 5000}1Ei"], Fraction(1, 10**9), id="tiny"),
        pytest.param(["1e" + "0" * 5000, f"1{'0' * 5000}e-5000"], 1, id="long"),
        pytest.param(["0e999999999"], 0, id="zero"),
    ],
)
def test_extreme_quantities_parse_and_are_clamped_to_the_supported_range(
    texts: list[str], amount: Fraction
) -> None:
    for text in texts:
        assert parse_quantity(text) == -parse_quantity(f"-{text}") == amount
        assert parse_quantity(canonical_quantity(text)) == amount


@given(numbers, suffixes)
def test_parsed_quantity_is_exact_but_rounded_away_from_zero_to_nano(number: str, suffix: str) -> None:
    exact = exactly(number, suffix) * 10**9
    away = -(-abs(exact).numerator // abs(exact).denominator)
    assert parse_quantity(number + suffix) * 10**9 == (away if exact >= 0 else -away)


@given(quantities)
def test_canonicalizing_a_quantity_preserves_its_value_and_is_idempotent(text: str) -> None:
    canonical = canonical_quantity(text)
    assert parse_quantity(canonical) == parse_quantity(text)
    assert canonical_quantity(canonical) == canonical


@given(quantities)
def test_milli_and_whole_are_ceilings_of_any_quantity(text: str) -> None:
    exact = parse_quantity(text)
    assert 0 <= to_milli(text) - exact * 1000 < 1
    assert 0 <= to_whole_units(text) - exact < 1


@given(quantities)
def test_stored_amount_is_rounded_away_from_zero_to_a_thousandth(text: str) -> None:
    exact, stored = parse_quantity(text), parse_quantity(canonical_milli_quantity(text))
    assert (stored * 1000).denominator == 1
    assert 0 <= (abs(stored) - abs(exact)) * 1000 < 1
    assert canonical_milli_quantity(canonical_milli_quantity(text)) == canonical_milli_quantity(text)


@given(st.text(max_size=12))
def test_any_text_parses_or_raises_a_known_quantity_error(text: str) -> None:
    complaint = None
    try:
        parse_quantity(text)
    except ValueError as refused:
        complaint = str(refused)
    assert complaint in (None, FORMAT_WRONG, SUFFIX_WRONG)
