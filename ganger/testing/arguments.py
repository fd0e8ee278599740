"""Reads the short forms in which a test can give objects and their keys to a cluster."""

from collections.abc import Iterable, Iterator, Sequence, ValuesView
from typing import Any, cast

from ganger.domain.errors import NotFound
from ganger.domain.kube.kinds import kind_named
from ganger.questions.settings import DEFAULT_NAMESPACE


def as_flat_list(manifests: object) -> list[Any]:
    """Return one manifest, or the manifests in a list that may contain further lists, as one list."""
    is_collection = isinstance(manifests, Sequence | Iterator | ValuesView) and not isinstance(manifests, str)
    if not is_collection:
        return [manifests]
    return [manifest for each in cast(Iterable[object], manifests) for manifest in as_flat_list(each)]


def with_namespace(kind: str, key: str) -> str:
    """Return `default/NAME` for the bare name of an object that has a namespace; else return `key`."""
    try:
        lacks_namespace = "/" not in key and kind_named(kind).namespaced
    except NotFound:  # no object has an unknown kind, whatever its key
        return key
    return f"{DEFAULT_NAMESPACE}/{key}" if lacks_namespace else key
