"""Validates what a controller would make before a job's Pods, by the admission that all objects pass."""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ganger.domain.errors import Refused, drop_tracebacks
from ganger.interpreting.admission import admit
lazy from ganger.interpreting.workloads.validation.operators.registry import raise_if_operator_refuses


class RefusedObject(NamedTuple):
    """An object that a controller would make, and the API server's answer to it."""

    manifest: Mapping[str, Any]
    error: Refused


def first_refused_object(
    made: Iterable[Mapping[str, Any]], world: admit.AdmissionView | None = None
) -> RefusedObject | None:
    """Return the object at which a controller stops, of those that it creates in this order.

    A custom resource has the rules of its operator. A kind of Kubernetes is admitted in `world`.
    """
    for manifest in made:
        try:
            raise_if_operator_refuses(manifest, is_accepted=False, is_running=False)
            if world is not None:
                admit.create(world, manifest, namespace=None, now=0, uid="new")
        except Refused as error:
            drop_tracebacks(error)
            return RefusedObject(manifest, error)
    return None
