"""Names the writer of a logged change."""

from collections.abc import Mapping
from itertools import accumulate

from ganger.domain.events import Event, ObjectObserved
from ganger.domain.events.envelope import USER, Writers, item_step, path_step
from ganger.interpreting.describing.term_changes import TERMS
from ganger.interpreting.findings.changes import DELETION_MARK, FieldChange, FieldPath, ListItem
from ganger.interpreting.workloads.kind_traits import traits_of


def writer_of(event: Event, field: FieldChange | None) -> str | None:
    """Return who changed `field` in this event; None if that is unknown.

    Without a field, return who created or deleted the object. The event must have been read from a log.
    """
    if field is not None and field.path[:1] == (TERMS,):
        return None  # nobody wrote it to the cluster
    role, _, user = event.actor.partition(":")
    if role == USER:
        return user or None
    writers = event.writers
    if writers is None:
        return None
    if field is None:
        return writers.object or None
    if field.after is None and not writers.audited:
        return None  # a removed field has no manager
    if field.path == DELETION_MARK and not writers.audited:
        return None  # the API server sets it
    if isinstance(event.payload, ObjectObserved) and field.path == traits_of(event.payload.kind).edit_sign:
        return _editor(writers, field.path)
    if writers.object and field.path[:1] != ("status",):
        return writers.object  # the fields of a new object are its creator's
    return _sole_writer(writers.fields, field.path)


def _editor(writers: Writers, edit_sign: FieldPath) -> str | None:
    """Return who edited fields that the log lacks. Neither the creator nor a later labeller need have."""
    if not writers.audited:
        return _sole_writer(writers.fields, edit_sign)
    users = (user for path, user in writers.fields.items() if not path.startswith(("/metadata", "/status")))
    return next(users, None)


def _sole_writer(writers: Mapping[str, str], path: FieldPath) -> str | None:
    """Return the writer of the field at `path`, unless a part of the field has another writer."""
    steps = (item_step(step.identity) if isinstance(step, ListItem) else path_step(step) for step in path)
    prefixes = list(accumulate(steps, initial=""))
    writer = next((writers[prefix] for prefix in reversed(prefixes) if prefix in writers), "")
    is_shared = any(name != writer for part, name in writers.items() if part.startswith(f"{prefixes[-1]}/"))
    return None if is_shared else writer or None
