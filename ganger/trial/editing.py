"""Makes edits on a batch, like the requests of a user, also for kinds that are only read."""

from collections.abc import Mapping
from copy import deepcopy
from typing import Any, Final

from msgspec import Raw, json

from ganger.counterfactuals.search_context import as_user_manifest
from ganger.domain.errors import BadRequest
from ganger.domain.events import ObjectGone, ObjectObserved, Payload
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import kind_named, not_found_error
from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.resources import lower_request
from ganger.domain.state.state import State
from ganger.interpreting.findings.edits import (
    ChangeObject,
    Configure,
    DeleteObject,
    Edit,
    Manifest,
    PutObject,
    RecreateObjects,
    RestorePod,
    Rewrite,
    RewriteGroup,
    ShrinkPod,
    SubmitAgain,
)
from ganger.interpreting.workloads.jobs.job_view import JobView, view_of
from ganger.interpreting.workloads.jobs.owner_lookup import ManifestsAt
from ganger.interpreting.workloads.jobs.pods_of_jobs import manifest_name, qualified_kind, read_job_facts
from ganger.interpreting.workloads.jobs.registry import READER_OF, ReadersByKind, readers_in
from ganger.interpreting.workloads.jobs.summaries import with_pod_count_summary
from ganger.interpreting.workloads.read_kinds.field_selection import pick_declared_fields
from ganger.interpreting.workloads.registry import READ_KINDS
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.trial.edited_jobs import EditedJob
from ganger.trial.job_removal import objects_of_job, removal_events
lazy from ganger.worker.batch import Batch

_DECLARED: Final = {kind.name: kind for kind in READ_KINDS}


def apply_edit(batch: Batch, edit: Edit, *, at_once: bool = False) -> list[Edit]:
    """Apply an edit to the batch like a user's API request. Raises Refused if admission rejects it.

    Returns equivalent edits that have finished manifests instead of rewrite callbacks. With `at_once`,
    deletions ignore grace periods and finalizers.
    """
    match edit:
        case PutObject(manifest):
            batch.apply(manifest, namespace=None)
        case Configure(document):
            batch.configure(document)
        case DeleteObject(kind, key) if at_once:
            _require_stored(batch, kind, key)
            batch.remove(kind_named(kind), key)
        case DeleteObject(kind, key):
            batch.delete(kind_named(kind), key)
        case ChangeObject(kind, key, rewrite):
            return [_rewrite_and_apply(batch, deepcopy(_require_stored(batch, kind, key)), rewrite)]
        case RecreateObjects(pods, others, rewrite):
            members = [("Pod", key) for key in pods]
            made = [_as_created_again(_require_stored(batch, *each)) for each in others]
            made += [
                _as_created_again(batch.with_scheduling_group(key, _require_stored(batch, "Pod", key)))
                for key in pods
            ]
            deletions = [DeleteObject(*each) for each in (*members, *reversed(others))]
            for deletion in deletions:
                apply_edit(batch, deletion, at_once=at_once)
            return [*deletions, *(_rewrite_and_apply(batch, manifest, rewrite) for manifest in made)]
        case ShrinkPod(key, resource, quantity):
            pod = deepcopy(_require_stored(batch, "Pod", key))
            lower_request(pod["spec"], resource, quantity)
            batch.rewrite_pod(key, pod)
        case RestorePod(key, rewrite, node):
            pod = deepcopy(_require_stored(batch, "Pod", key))
            rewrite(pod)
            batch.rewrite_pod(key, pod, node)
        case RewriteGroup(kind, key, rewrite):
            group = deepcopy(_require_stored(batch, kind, key))
            rewrite(group)
            batch.replace_without_admission(kind_named(kind), key, group)
        case SubmitAgain(kind):
            raise TypeError(f"{kind} is not a job, so it cannot be submitted again")
    return [edit]


def _as_created_again(stored: Mapping[str, Any]) -> Manifest:
    """Return an object as its user or its controller would create it. It still belongs to its job."""
    manifest = as_user_manifest(stored)
    if owners := stored["metadata"].get("ownerReferences"):
        manifest["metadata"]["ownerReferences"] = deepcopy(owners)
    return manifest


def _require_stored(batch: Batch, kind: str, key: str) -> Manifest:
    stored = batch.get(kind, key)
    if stored is None:
        raise not_found_error(kind_named(kind), key.rpartition("/")[2])
    return dict(stored)


def _rewrite_and_apply(batch: Batch, manifest: Manifest, rewrite: Rewrite) -> PutObject:
    rewrite(manifest)
    batch.apply(manifest, namespace=None)
    return PutObject(manifest)


# Edits of kinds that are only read.


def read_only_kind_of_manifest(
    manifest: Mapping[str, Any], readers: ReadersByKind = READER_OF
) -> ReadKind | None:
    """Return the kind of `manifest` if ganger only reads it, such as a Job or a queue; else None."""
    kind = qualified_kind(manifest)
    return readers[kind].declared if kind in readers else _DECLARED.get(kind)


def read_only_kind_of_edit(edit: Edit, readers: ReadersByKind) -> ReadKind | None:
    """Return the kind that `edit` changes if ganger only reads it, such as a Job or a queue; else None."""
    if isinstance(edit, PutObject):
        return read_only_kind_of_manifest(edit.manifest, readers)
    if isinstance(edit, ChangeObject | DeleteObject | SubmitAgain):
        return readers[edit.kind].declared if is_job_kind(edit.kind) else _DECLARED.get(edit.kind)
    return None


def ref_from_manifest(kind: ReadKind, manifest: Mapping[str, Any]) -> Ref:
    """Return the kind, namespace and name of a manifest as a Ref. Raises BadRequest if it has no name."""
    name = manifest_name(manifest)
    namespace = str(manifest["metadata"].get("namespace") or "default") if kind.kind.namespaced else ""
    return Ref(kind.kind.name, namespace, name)


def key_of_edited_object(kind: ReadKind, edit: Edit) -> str:
    assert isinstance(edit, PutObject | ChangeObject | DeleteObject | SubmitAgain)
    return ref_from_manifest(kind, edit.manifest).key if isinstance(edit, PutObject) else edit.key


def job_before_edit(state: State, manifests_at: ManifestsAt, kind: ReadKind, key: str) -> EditedJob | None:
    """Return the job that is about to be edited; None if the object is new, invalid or no job."""
    if not is_job_kind(kind.name) or key not in state.read_objects.get(kind.name, {}):
        return None
    job = _view_of_stored_job(state, manifests_at, kind, key)
    if job.parts[0].facts is None:
        return None
    return EditedJob(state, manifests_at, readers_in(state)[kind.name], job)


def _view_of_stored_job(state: State, manifests_at: ManifestsAt, kind: ReadKind, key: str) -> JobView:
    """A job is named with its API group if a job of another group has the same kind and name."""
    job = view_of(state, manifests_at, Ref.parse(f"{kind.kind.name}/{key}"))
    declared = job.parts[0].declared
    if declared is None or declared.name == kind.name:
        return job
    return view_of(state, manifests_at, Ref.parse(f"{kind.name}/{key}"))


def events_for_read_only_edit(
    state: State, manifests_at: ManifestsAt, kind: ReadKind, edit: Edit, uid: str
) -> list[Payload]:
    """Return the events that write or delete an object that ganger only reads, such as a Job.

    A new object gets `uid`. `job_before_edit` tells what follows a job's edit. Raises NotFound or BadRequest.
    """
    key = key_of_edited_object(kind, edit)
    ref = Ref.parse(f"{kind.kind.name}/{key}")
    reader = readers_in(state)[kind.name] if is_job_kind(kind.name) else None
    stored = state.read_objects.get(kind.name, {}).get(key)
    if isinstance(edit, PutObject):
        manifest = _merge_applied_manifest(
            kind, ref, edit.manifest, {"metadata": {"uid": uid}} if stored is None else stored.manifest
        )
    elif stored is None:
        raise not_found_error(kind.kind, ref.name)
    elif isinstance(edit, SubmitAgain):
        return []
    elif isinstance(edit, ChangeObject):
        edit.rewrite(manifest := stored.manifest)
    elif reader is None:
        return [ObjectGone(key=key, kind=kind.name, uid=stored.uid)]
    else:
        job = _view_of_stored_job(state, manifests_at, kind, key)
        return removal_events(state, objects_of_job(state, manifests_at, job))
    if reader is not None:
        manifest = with_pod_count_summary(reader, manifest, read_job_facts(reader, manifest))
    body = Raw(canonical_json(manifest))
    return [ObjectObserved(key=key, kind=kind.name, object=body, uid=uid if stored is None else stored.uid)]


def _merge_applied_manifest(
    kind: ReadKind, ref: Ref, wanted: Mapping[str, Any], stored: Mapping[str, Any]
) -> dict[str, Any]:
    """Merge an applied manifest with the stored metadata and status, trimmed to the fields ganger reads."""
    metadata = {**stored["metadata"], **wanted["metadata"], "name": ref.name, "namespace": ref.namespace}
    metadata["uid"] = stored["metadata"].get("uid", "")
    try:
        trimmed = pick_declared_fields(kind, {**wanted, "metadata": metadata, "status": stored.get("status")})
    except ValueError as error:
        raise BadRequest(f'{ref.kind} "{ref.name}" is invalid: {error}') from error
    manifest: dict[str, Any] = json.decode(trimmed.body)
    return manifest
