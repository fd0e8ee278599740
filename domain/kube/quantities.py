"""Kubernetes quantities, exactly: `100m`, `1.5`, `4Gi`, `1e3` as fractions and in canonical form.

The API server prints a quantity in the notation in which it was written: decimal suffix, binary suffix or
exponent. As there, an amount finer than a nano-unit is rounded up; unlike there, the limit is not 2^63-1.
Source: k8s.io/apimachinery, resource.Quantity.
"""

import re
from decimal import ROUND_UP, Context, Decimal
from enum import Enum
from fractions import Fraction

from ganger.domain.caches import cache_short_texts

FORMAT_WRONG = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
SUFFIX_WRONG = "unable to parse quantity's suffix"

MAX_QUANTITY_CHARS = 256
"""The greatest length of a quantity in a manifest. Every canonical form is shorter."""

_NANO = 9
_LARGEST = Decimal("1e128")
"""A larger amount counts as this one. API servers accept `1e999999999`, which is too long to compute."""

_read_number = Context(prec=256, rounding=ROUND_UP, Emin=-256, Emax=256, traps=[]).create_decimal
"""Reads a number of any length. One which is too large becomes infinite; only zero becomes zero."""

_QUANTITY_PATTERN = re.compile(r"([+-]?)([0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)", re.ASCII)
_DECIMAL = {"n": -9, "u": -6, "m": -3, "": 0, "k": 3, "M": 6, "G": 9, "T": 12, "P": 15, "E": 18}
_BINARY = {"Ki": 10, "Mi": 20, "Gi": 30, "Ti": 40, "Pi": 50, "Ei": 60}
_DECIMAL_SUFFIX = {power: suffix for suffix, power in _DECIMAL.items()}
_BINARY_SUFFIX = {power: suffix for suffix, power in _BINARY.items()}

Number = str | int | Decimal


class _Notation(Enum):
    DECIMAL = "decimal suffix"
    BINARY = "binary suffix"
    EXPONENT = "exponent"


def parse_quantity(value: Number) -> Fraction:
    """Parse a Kubernetes quantity exactly. Raises ValueError, with Kubernetes' text, if it is invalid.

    An amount finer than a nano-unit comes back rounded up (away from zero) to whole nano-units.
    """
    return _parse_with_notation(str(value))[0]


def to_milli(value: Number) -> int:
    """Convert a quantity to thousandths, rounded up: `100.5m` is 101. Raises ValueError."""
    return _cached_milli(str(value))


def to_whole_units(value: Number) -> int:
    """Convert a quantity to whole units, rounded up: `0.5` is 1. Raises ValueError."""
    return _cached_whole_units(str(value))


def canonical_quantity(value: Number) -> str:
    """`value` as the API server prints it: a whole number with the largest suffix that allows one.

    `0.5` is `500m`, `1024Mi` is `1Gi`. Raises as parse_quantity does.
    """
    return _format_quantity(*_parse_with_notation(str(value)))


def format_in_notation_of(amount: Fraction, example: Number) -> str:
    """Format an amount in the same notation (decimal, binary or exponent) as an example quantity."""
    return _format_quantity(amount, _parse_with_notation(str(example))[1])


def canonical_milli_quantity(value: Number) -> str:
    """Return `value` rounded up to thousandths and in canonical form, as resource lists are stored.

    Source: kubernetes, SetDefaults_ResourceList.
    """
    return _cached_canonical_milli(str(value))


@cache_short_texts
def _cached_milli(text: str) -> int:
    return _ceiling(_parse_with_notation(text)[0] * 1000)


@cache_short_texts
def _cached_whole_units(text: str) -> int:
    return _ceiling(_parse_with_notation(text)[0])


@cache_short_texts
def _cached_canonical_milli(text: str) -> str:
    amount, notation = _parse_with_notation(text)
    return _format_quantity(Fraction(_round_away_from_zero(amount * 1000), 1000), notation)


@cache_short_texts
def _parse_with_notation(text: str) -> tuple[Fraction, _Notation]:
    match = _QUANTITY_PATTERN.fullmatch(text)
    if match is None:
        raise ValueError(FORMAT_WRONG)
    sign, digits, suffix = match.groups()
    integer, _, fraction = digits.partition(".")
    if "." in fraction or not integer + fraction:
        raise ValueError(FORMAT_WRONG)
    factor, notation = _parse_suffix(suffix)
    number = _read_number(digits + suffix if notation is _Notation.EXPONENT else digits)
    amount = min(Fraction(min(number, _LARGEST)) * factor, Fraction(_LARGEST))
    amount = Fraction(_round_away_from_zero(amount * 10**_NANO), 10**_NANO)
    if notation is _Notation.BINARY and 0 < amount < 1:
        notation = _Notation.DECIMAL
    return (-amount if sign == "-" else amount), notation


def _parse_suffix(suffix: str) -> tuple[Fraction, _Notation]:
    if suffix in _DECIMAL:
        return Fraction(10) ** _DECIMAL[suffix], _Notation.DECIMAL
    if suffix in _BINARY:
        return Fraction(2 ** _BINARY[suffix]), _Notation.BINARY
    if not re.fullmatch(r"[eE][+-]?0*[0-9]{1,19}", suffix, re.ASCII):
        raise ValueError(SUFFIX_WRONG)
    return Fraction(1), _Notation.EXPONENT  # the exponent is read with the number


def _format_quantity(amount: Fraction, notation: _Notation) -> str:
    if amount == 0:
        return "0"
    if notation is _Notation.BINARY and abs(amount) >= 1024 and amount.denominator == 1:
        return _format_binary(amount.numerator)
    return _format_decimal(amount, notation)


def _format_binary(amount: int) -> str:
    power = 0
    while amount % 1024 == 0 and power < max(_BINARY_SUFFIX):
        amount //= 1024
        power += 10
    return f"{amount}{_BINARY_SUFFIX[power] if power else ''}"


def _format_decimal(amount: Fraction, notation: _Notation) -> str:
    number, power = (amount * 10**_NANO).numerator, -_NANO
    largest = max(_DECIMAL_SUFFIX) if notation is not _Notation.EXPONENT else None
    while number % 1000 == 0 and power != largest:
        number //= 1000
        power += 3
    if notation is _Notation.EXPONENT:
        return f"{number}e{power}" if power else str(number)
    return f"{number}{_DECIMAL_SUFFIX[power]}"


def _round_away_from_zero(amount: Fraction) -> int:
    return _ceiling(amount) if amount >= 0 else -_ceiling(-amount)


def _ceiling(amount: Fraction) -> int:
    return -(-amount.numerator // amount.denominator)
