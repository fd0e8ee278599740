"""Semantic versions and their order. Source: Semantic Versioning 2.0.0."""

import re
from dataclasses import dataclass, field

from ganger.domain.caches import bounded_cache
from ganger.domain.devices.cel.errors import SelectorRuntimeError


@dataclass(frozen=True, order=True, slots=True)
class Semver:
    """A parsed semantic version, which compares by SemVer precedence.

    A pre-release identifier is stored as ("", number) or (word, 0), so that numbers sort first.
    """

    major: int
    minor: int
    patch: int
    released: bool
    prerelease: tuple[tuple[str, int], ...]
    text: str = field(compare=False)


@bounded_cache(1024, key_bytes=256)
def parse_semver(text: str, normalize: bool = False) -> Semver:
    """Parse a version, or raise SelectorRuntimeError. `normalize` also accepts `v1.2.3`, `01.2.3`, `1.2`."""
    if normalize:
        text = _normalize_version(text)
    if not text:
        raise SelectorRuntimeError("Version string empty")
    if text.count(".") < 2:
        raise SelectorRuntimeError("No Major.Minor.Patch elements found")
    major, minor, rest = text.split(".", 2)
    rest, plus, build = rest.partition("+")
    patch, dash, prerelease = rest.partition("-")
    numbers = (
        _parse_number(major, "Major number"),
        _parse_number(minor, "Minor number"),
        _parse_number(patch, "Patch number"),
    )
    parts = tuple(map(_parse_prerelease_part, prerelease.split("."))) if dash else ()
    for word in build.split(".") if plus else ():
        _validate_identifier(word, "Build meta data")
    return Semver(*numbers, not parts, parts, text)


def _normalize_version(text: str) -> str:
    parts = [re.sub("^0+(?=[0-9])", "", part) for part in text.removeprefix("v").split(".", 2)]
    if len(parts) < 3 and re.search("[-+]", parts[-1]):
        raise SelectorRuntimeError("short version cannot contain PreRelease/Build meta data")
    return ".".join([*parts, "0", "0"][:3])


def _parse_number(text: str, what: str) -> int:
    if not re.fullmatch("[0-9]*", text):
        raise SelectorRuntimeError(f'Invalid character(s) found in {what.lower()} "{text}"')
    if len(text) > 1 and text[0] == "0":
        raise SelectorRuntimeError(f'{what} must not contain leading zeroes "{text}"')
    if not 0 < len(text) <= 20 or int(text) >= 2**64:
        reason = "value out of range" if text else "invalid syntax"
        raise SelectorRuntimeError(f'strconv.ParseUint: parsing "{text}": {reason}')
    return int(text)


def _parse_prerelease_part(text: str) -> tuple[str, int]:
    _validate_identifier(text, "Prerelease")
    return ("", _parse_number(text, "Numeric PreRelease version")) if text.isdigit() else (text, 0)


def _validate_identifier(text: str, what: str) -> None:
    if not text:
        raise SelectorRuntimeError(f"{what} is empty")
    if not re.fullmatch("[0-9A-Za-z-]+", text):
        raise SelectorRuntimeError(f'Invalid character(s) found in {what.lower()} "{text}"')
