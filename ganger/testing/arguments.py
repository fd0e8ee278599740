"""Reads the short forms in which a test can give objects, their keys and durations to a cluster."""

from collections.abc import Iterable, Iterator, Mapping, Sequence, ValuesView
from datetime import timedelta
from math import inf
from typing import Any, cast

from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import kind_named
from ganger.domain.kube.times import SECOND
from ganger.interpreting.admission.given_objects import ManifestOrModel, ObjectModel
from ganger.questions.errors import CannotDo
from ganger.questions.settings import DEFAULT_NAMESPACE

type Manifests = ManifestOrModel | Iterable[Manifests]
"""One object, or a list of objects that may contain further lists."""


def as_flat_list(manifests: Manifests) -> list[Any]:
    """Return the objects as one list. Raises GangerError for a value that is neither object nor list."""
    given: object = manifests
    if not isinstance(given, Sequence | Iterator | ValuesView) or isinstance(given, str | bytes):
        if isinstance(given, Mapping | ObjectModel):
            return [given]
        raise CannotDo(
            f"an object must be a dict or a model of ganger.models, not {type(given).__name__}: "
            "for a file, pass yaml.safe_load_all(Path(FILE).read_text())"
        )
    return [manifest for each in cast(Iterable[Manifests], manifests) for manifest in as_flat_list(each)]


def to_microseconds(seconds: float | timedelta) -> int:
    """Return a duration in the whole microseconds of a log. Raises GangerError for any other value."""
    number: object = seconds.total_seconds() if isinstance(seconds, timedelta) else seconds
    if not isinstance(number, int | float) or not 0 <= number < inf:
        raise CannotDo(f"seconds: {seconds!r} must be a number or a timedelta, finite and at least 0")
    return round(number * SECOND)


def with_namespace(kind: str, key: str) -> str:
    """Return `default/NAME` for the bare name of an object that has a namespace; else return `key`."""
    try:
        lacks_namespace = "/" not in key and kind_named(kind).namespaced
    except NotFound:  # no object has an unknown kind, whatever its key
        return key
    return f"{DEFAULT_NAMESPACE}/{key}" if lacks_namespace else key
