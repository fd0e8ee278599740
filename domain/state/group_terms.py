"""The terms of a gang: the fields of a PodGroup's spec that ganger replaces or adds in order to schedule it.

The log has them beside the object, in PodGroupUpdated. The State and all simulations use the spec with the
terms. Whatever shows the object uses the spec without them.
"""

from collections.abc import Mapping
from typing import Any

import msgspec
from msgspec import UNSET, Raw, UnsetType

from ganger.domain.events import Added, PodAdded, PodGroupUpdated, PodUpdated, Updated
from ganger.domain.events.envelope import canonical_json


def terms_between(own: Mapping[str, Any], scheduled: Mapping[str, Any]) -> Raw | UnsetType:
    """Return the terms that turn a group's `own` spec into the spec by which it is `scheduled`."""
    terms = {field: value for field, value in scheduled.items() if own.get(field) != value}
    return Raw(canonical_json(terms)) if terms else UNSET


def with_terms(manifest: Raw, terms: Raw | UnsetType) -> Raw:
    if terms is UNSET:
        return manifest
    body = msgspec.json.decode(manifest)
    return Raw(canonical_json({**body, "spec": {**body.get("spec", {}), **msgspec.json.decode(terms)}}))


def terms_in(change: Added | Updated | PodAdded | PodUpdated) -> Raw | UnsetType:
    return change.terms if isinstance(change, PodGroupUpdated) else UNSET


def scheduled_manifest(change: Added | Updated | PodAdded | PodUpdated) -> Raw:
    """Return the manifest of an event, which must have one, with ganger's terms in its spec."""
    assert change.object is not UNSET
    return with_terms(change.object, terms_in(change))
