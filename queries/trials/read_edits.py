"""Edits of kinds that are only read, and what the controller of a job does after one."""

from collections.abc import Iterator, Mapping
from typing import Any

from msgspec import Raw

from ganger.domain.errors import BadRequest
from ganger.domain.findings.edits import ChangeObject, DeleteObject, Edit, PutObject
from ganger.domain.findings.phrase import Ref
from ganger.domain.kube.kinds import not_found
from ganger.domain.log.envelope import canonical
from ganger.domain.log.events import PAYLOADS, ObjectGone, ObjectObserved, Payload, PodDeleted
from ganger.domain.state.objects import Pod
from ganger.domain.state.state import State
from ganger.live.jobs.reader import JobFacts, JobReader
from ganger.live.jobs.registry import READERS
from ganger.live.jobs.view import JobView
from ganger.live.jobs.viewing import ManifestsAt, view_of
from ganger.live.read_kinds.declaration import ReadKind
from ganger.live.read_kinds.registry import READ_KINDS


def read_kind_of(edit: Edit) -> ReadKind | None:
    """The kind of the object that `edit` changes, if that is only read."""
    if isinstance(edit, PutObject):
        group = str(edit.manifest.get("apiVersion")).rpartition("/")[0]
        wanted = (group, edit.manifest.get("kind"))
        return next((each for each in READ_KINDS if (each.kind.group, each.kind.name) == wanted), None)
    if isinstance(edit, ChangeObject | DeleteObject):
        return next((each for each in READ_KINDS if each.name == edit.kind), None)
    return None


def reader_of(kind: ReadKind) -> JobReader | None:
    return next((reader for reader in READERS if reader.declared.name == kind.name), None)


def ref_of(kind: ReadKind, manifest: Mapping[str, Any]) -> Ref:
    """The object that `manifest` means. Raises BadRequest if it has no name."""
    metadata = manifest.get("metadata")
    if not isinstance(metadata, dict) or not isinstance(metadata.get("name"), str) or not metadata["name"]:
        raise BadRequest(f"metadata.name: Required value: a {kind.kind.name} must have a name")
    namespace = str(metadata.get("namespace") or "default") if kind.kind.namespaced else ""
    return Ref(kind.kind.name, namespace, metadata["name"])


def read_edit(state: State, manifests_at: ManifestsAt, kind: ReadKind, edit: Edit, uid: str) -> list[Payload]:
    """The events of an edit of an object of `kind`. A new object gets `uid`. Raises NotFound, BadRequest."""
    assert isinstance(edit, PutObject | ChangeObject | DeleteObject)
    key = ref_of(kind, edit.manifest).key if isinstance(edit, PutObject) else edit.key
    ref, reader = Ref.of(f"{kind.kind.name}/{key}"), reader_of(kind)
    known = state.read_objects.get(kind.name, {}).get(key)
    if isinstance(edit, PutObject):
        manifest = {
            **({} if known is None else {"status": known.manifest.get("status", {})}),
            **edit.manifest,
        }
    elif known is None:
        raise not_found(kind.kind, ref.name)
    elif isinstance(edit, ChangeObject):
        edit.rewrite(manifest := known.manifest)
    elif reader is None:
        return [ObjectGone(key=key, kind=kind.name, uid=known.uid)]
    else:
        return list(deletion_of(view_of(state, manifests_at, ref)))
    uid = uid if known is None else known.uid
    place = {"namespace": ref.namespace} if ref.namespace else {}
    manifest["metadata"] = {**manifest["metadata"], **place, "uid": uid}
    payloads: list[Payload] = [
        ObjectObserved(key=key, kind=kind.name, object=Raw(canonical(manifest)), uid=uid)
    ]
    if reader is not None and known is not None:
        payloads += map(_gone, _outdated(view_of(state, manifests_at, ref), facts_in(reader, manifest)))
    return payloads


def facts_in(reader: JobReader, manifest: Mapping[str, Any]) -> JobFacts:
    """Raises BadRequest if `manifest` is no valid job."""
    try:
        return reader.facts(manifest)
    except ValueError as error:
        kind = reader.declared.kind.name
        raise BadRequest(f'{kind} "{manifest["metadata"]["name"]}" is invalid: {error}') from error


def deletion_of(job: JobView) -> Iterator[Payload]:
    """The events with which a job goes, and all that it owns."""
    yield from map(_gone, job.pods)
    for group in job.groups:
        yield PAYLOADS[f"{group.kind}Deleted"](key=group.key, uid=group.uid)
    for part in job.parts:
        if part.declared is not None and part.manifest is not None:
            yield ObjectGone(key=part.ref.key, kind=part.declared.name, uid=part.uid)


def _outdated(job: JobView, facts: JobFacts) -> list[Pod]:
    """The Pods that a job loses if its object says `facts`. Those that it then lacks are planned anew."""
    before = job.parts[0].facts if job.parts else None
    if before is None:
        return []
    if facts.suspended and not before.suspended:
        return [pod for pod in job.pods if not pod.terminal]
    if facts.roles == before.roles:
        return []
    return [*job.pending, *job.bound[sum(role.number for role in facts.roles) :]]


def _gone(pod: Pod) -> PodDeleted:
    return PodDeleted(key=pod.key, uid=pod.uid, group=pod.group, node=pod.node)
