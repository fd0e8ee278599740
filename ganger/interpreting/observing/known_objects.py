"""Remembers each observed object, and makes the events for its addition, change or deletion."""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

import msgspec
from msgspec import UNSET, UnsetType

from ganger.domain.events import (
    PAYLOADS,
    Payload,
    PodGroupUpdated,
)
from ganger.domain.kube.kinds import (
    Kind,
)
from ganger.domain.state.group_terms import with_terms
from ganger.interpreting.admission.check_stored import StoredManifestChecker
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.workloads.trimming.observed_manifests import (
    digest_of,
    validate_indexable_name,
    validate_parsable,
)
from ganger.interpreting.workloads.trimming.verdicts import ReportedVerdict


class KnownObject(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """An object's last state: a digest of its trimmed body, and one verdict for each condition.

    The other fields are set only for a Pod.
    """

    uid: str
    body: bytes
    verdicts: tuple[ReportedVerdict, ...] = ()
    group: str | None = None
    node: str | None = None
    priority: int = 0
    phase: str = ""
    start_time: str | None = None
    nominated: str | None = None
    owner: str | None = None
    waits_for: str | None = None
    """The `schedulerName`, while the Pod has no node."""


class KnownObjects:
    """Remembers the last state of each observed object, and yields Added, Updated and Deleted events.

    The callback `on_gone` returns further events to log just before a deletion.
    """

    def __init__(self, journal: Journal, on_gone: Callable[[Kind, str], Iterable[Payload]]) -> None:
        self.known = journal.open_dict("known", tuple[str, str], KnownObject)
        self._on_gone = on_gone
        self.manifests = StoredManifestChecker()

    def log_if_new_or_changed(
        self, kind: Kind, key: str, uid: str, body: msgspec.Raw, terms: msgspec.Raw | UnsetType = UNSET
    ) -> Iterator[Payload]:
        """Yield the events for an object. Only a PodGroup can have `terms`, which come with an update."""
        previous = self.known.get((kind.name, key))
        if previous is not None and previous.uid != uid:
            yield from self.forget(kind, key)
            previous = None
        digest = digest_of(body if terms is UNSET else bytes(body) + bytes(terms))
        if previous is not None and previous.body == digest:
            return
        self.validate_manifest(kind, key, with_terms(body, terms))
        verdicts = () if previous is None else previous.verdicts
        self.known[kind.name, key] = KnownObject(uid, digest, verdicts=verdicts)
        fields: dict[str, Any] = {"key": key, "object": body}
        if previous is None:
            yield PAYLOADS[f"{kind.name}Added"](**fields)
        if terms is not UNSET:
            yield PodGroupUpdated(key=key, object=body, terms=terms)
        elif previous is not None:
            yield PAYLOADS[f"{kind.name}Updated"](**fields)

    def validate_manifest(self, kind: Kind, key: str, body: msgspec.Raw) -> None:
        self.manifests.check(kind.name, validate_indexable_name(key), body)
        validate_parsable(kind, key, body)

    def forget(self, kind: Kind, key: str) -> Iterator[Payload]:
        """Forget an object other than a Pod, and yield its Deleted event if it was known."""
        if (known := self.known.pop((kind.name, key))) is not None:
            yield from self._on_gone(kind, key)
            fields: dict[str, Any] = {"key": key, "uid": known.uid}
            yield PAYLOADS[f"{kind.name}Deleted"](**fields)
