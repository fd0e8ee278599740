"""Makes edits on a batch, like the requests of a user."""

from copy import deepcopy

from ganger.domain.findings.edits import (
    ChangeObject,
    Configure,
    DeleteObject,
    Edit,
    Manifest,
    PutObject,
    RecreateObjects,
    Rewrite,
)
from ganger.domain.kube.kinds import kind_named, not_found
from ganger.why.counterfactuals.changes import as_asked
from ganger.worker.batch import Batch


def make(batch: Batch, edit: Edit, *, at_once: bool = False) -> list[Edit]:
    """Make an edit on `batch` like a request of a user. Raises a Refused if it is not admitted.

    Returns edits that do the same without a Rewrite. With `at_once`, what is deleted waits for no grace
    period and no finalizer.
    """
    match edit:
        case PutObject(manifest):
            batch.apply(manifest, namespace=None)
        case Configure(document):
            batch.configure(document)
        case DeleteObject(kind, key) if at_once:
            _stored(batch, kind, key)
            batch.remove(kind_named(kind), key)
        case DeleteObject(kind, key):
            batch.delete(kind_named(kind), key)
        case ChangeObject(kind, key, rewrite):
            return [_apply(batch, deepcopy(_stored(batch, kind, key)), rewrite)]
        case RecreateObjects(pods, others, rewrite):
            members = [("Pod", key) for key in pods]
            made = [as_asked(_stored(batch, *each)) for each in others]
            made += [as_asked(batch.with_group(key, _stored(batch, "Pod", key))) for key in pods]
            deletions = [DeleteObject(*each) for each in (*members, *reversed(others))]
            for deletion in deletions:
                make(batch, deletion, at_once=at_once)
            return [*deletions, *(_apply(batch, manifest, rewrite) for manifest in made)]
    return [edit]


def _stored(batch: Batch, kind: str, key: str) -> Manifest:
    stored = batch.get(kind, key)
    if stored is None:
        raise not_found(kind_named(kind), key.rpartition("/")[2])
    return dict(stored)


def _apply(batch: Batch, manifest: Manifest, rewrite: Rewrite) -> PutObject:
    rewrite(manifest)
    batch.apply(manifest, namespace=None)
    return PutObject(manifest)
