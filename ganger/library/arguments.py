"""Turns Python values into what the commands take, and the commands' errors into GangerError."""

import json
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime, timedelta
from os import PathLike, fspath

from ganger.history.times.written_times import format_in_utc
from ganger.interpreting.admission.given_objects import ManifestOrModel, ObjectModel, as_manifest
from ganger.questions.errors import CannotDo, format_os_error
from ganger.questions.manifest_files import Manifests, PastedText, read_configuration
from ganger.questions.moments import normalize_moment
from ganger.questions.notes import collect_notes, print_logs_as_notes

StrPath = str | PathLike[str]
When = int | str | datetime | timedelta
"""A position, a text as for `--at`, a time, or an age."""
ManifestSource = StrPath | ManifestOrModel
"""A manifest, a model, the path of a file or a folder of manifests, or their text if it has several lines."""


@contextmanager
def silence_cli_output() -> Iterator[None]:
    """Print nothing in the context, and raise OS errors as GangerError."""
    try:
        with collect_notes(), print_logs_as_notes("ganger"):
            yield
    except OSError as error:
        raise CannotDo(format_os_error(error)) from error


def to_moment_argument(when: When | None, name: str) -> str | None:
    """Convert a position, time or age to the text of `--at`. `name` is for error messages."""
    if when is None:
        return None
    if isinstance(when, datetime):
        return format_in_utc(when)
    if isinstance(when, timedelta):
        return f"-{abs(when) // timedelta(seconds=1)}s"
    try:
        return normalize_moment(str(when))
    except ValueError as error:
        raise CannotDo(f"{name}: {error}") from error


def as_name_tuple(names: str | Iterable[str]) -> tuple[str, ...]:
    return (names,) if isinstance(names, str) else tuple(names)


def to_manifest_inputs(given: ManifestSource | Iterable[ManifestSource], name: str) -> list[str | PastedText]:
    """Convert paths, YAML text, dicts or models to inputs for `read_manifests`. Dicts are copied."""
    if isinstance(given, str | PathLike | Mapping | ObjectModel):
        return [_to_manifest_input(given, name)]
    return [_to_manifest_input(each, f"{name}[{index}]") for index, each in enumerate(given)]


def to_configuration(given: ManifestSource) -> Manifests:
    """Read the argument `configuration`. Raises CannotDo unless it is exactly one document."""
    inputs = to_manifest_inputs(given, "configuration")
    if len(inputs) != 1:
        raise CannotDo(f"a configuration must be one document, not {len(inputs)}")
    return read_configuration(inputs[0])


def _to_manifest_input(source: ManifestSource, name: str) -> str | PastedText:
    if isinstance(source, str) and "\n" in source:
        return PastedText(name, source)
    if isinstance(source, str | PathLike):
        return fspath(source)
    try:
        return PastedText(name, json.dumps(as_manifest(source), default=_datetime_to_json))
    except (TypeError, ValueError) as error:
        raise CannotDo(f"{name} must be a manifest of plain data, or a path: {error}") from error


def _datetime_to_json(value: object) -> str:
    """Serialize a datetime (YAML parsers produce them) for JSON. Raises TypeError for other types."""
    if not isinstance(value, datetime):
        raise TypeError(f"it has a value of type {type(value).__name__}")
    return value.isoformat()
