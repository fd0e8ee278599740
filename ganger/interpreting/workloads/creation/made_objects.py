"""Validates what a controller would make before a job's Pods, by the admission that all objects pass."""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ganger.domain.errors import Refused, drop_tracebacks
from ganger.interpreting.admission import admit


class RefusedObject(NamedTuple):
    """An object that a controller would make, and the API server's answer to it."""

    manifest: Mapping[str, Any]
    error: Refused


def first_refused_object(
    world: admit.AdmissionView, made: Iterable[Mapping[str, Any]]
) -> RefusedObject | None:
    """Return the object at which a controller stops, of those that it creates in this order."""
    for manifest in made:
        try:
            admit.create(world, manifest, namespace=None, now=0, uid="new")
        except Refused as error:
            drop_tracebacks(error)
            return RefusedObject(manifest, error)
    return None
