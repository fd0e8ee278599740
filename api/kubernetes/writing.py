"""Requests that change objects or the configuration, and their answers: POST, PUT, PATCH and DELETE."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from typing import Any, Final

from fastapi.responses import Response

from ganger.api.bodies import ensure_type_meta, json_size
from ganger.api.body_turns import MAX_BODY_BYTES, SMALL_BODY_BYTES, BodyTurn
from ganger.api.errors import RequestEntityTooLarge
from ganger.api.kubernetes.delete_options import DeleteOptions, Preconditions
from ganger.api.kubernetes.patches import Change
from ganger.api.kubernetes.resource import Resource
from ganger.api.kubernetes.unknown_fields import FieldValidation
from ganger.api.replies import json_reply
from ganger.api.served_cluster import ServedCluster
from ganger.domain.errors import BadRequest, NotFound, drop_tracebacks
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.alpha_groups import to_stored_version, with_alpha_version_of
from ganger.domain.kube.kinds import POD, Kind, conflict_error, not_found_error
from ganger.interpreting.admission import admit
from ganger.interpreting.admission.configuration.read import ParsedConfiguration, read_configuration
from ganger.interpreting.admission.configuration.write import CONFIGURATION
from ganger.worker.batch import Admission, Batch, ObjectRead, RequestOutcome, RequestView
from ganger.worker.prepared_admission import PreparedAdmission
from ganger.worker.requests import RequestReply

_EARLY_ADMISSION: Final = ThreadPoolExecutor(2, "admission")
"""Threads that admit large objects before the cluster's lock. Each of them can need much memory."""


class _LargeObject(Exception):
    """The stored object is too large to admit its update under the cluster's lock."""


class DeleteRequest:
    """A request to delete one object. Once it is admitted, `before` is the object as it was."""

    def __init__(self, kind: Kind, key: str, *, grace: int | None, preconditions: Preconditions) -> None:
        self.before: Mapping[str, Any] = {}
        self._kind = kind
        self._key = key
        self._grace = grace
        self._preconditions = preconditions

    def __call__(self, batch: Batch) -> RequestOutcome:
        before = batch.get(self._kind.name, self._key)
        if before is not None:
            self.before = before
            self._check_preconditions(
                before["metadata"]["uid"], batch.resource_version(self._kind.name, self._key)
            )
        return batch.delete(self._kind, self._key, grace=self._grace)

    @property
    def _object_name(self) -> str:
        return self._key.rpartition("/")[2]

    def _check_preconditions(self, uid: str, version: str | None) -> None:
        wanted = self._preconditions
        if wanted.uid is not None and wanted.uid != uid:
            why = f"Precondition failed: UID in precondition: {wanted.uid}, UID in object meta: {uid}"
            raise conflict_error(self._kind, self._object_name, why)
        if wanted.resource_version is not None and wanted.resource_version != version:
            why = (
                f"the ResourceVersion in the precondition ({wanted.resource_version}) does not match the"
                f" ResourceVersion in record ({version}). The object might have been modified"
            )
            raise conflict_error(self._kind, self._object_name, why)


def deleted_object_body(resource: Resource, before: Mapping[str, Any]) -> dict[str, Any]:
    """Return the response body for an immediate deletion: a Pod as it was, else a Status."""
    kind = resource.kind
    if kind is POD:
        return resource.with_type_meta(before)
    metadata = before["metadata"]
    details = {"name": metadata["name"], "group": kind.group, "kind": kind.plural, "uid": metadata["uid"]}
    return {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Success",
        "details": {key: value for key, value in details.items() if value},
    }


async def create(
    served: ServedCluster,
    unknown: FieldValidation,
    namespace: str | None,
    manifest: dict[str, Any],
    turn: BodyTurn,
    *,
    dry_run: bool,
) -> Response:
    """Create an object, and respond with it and status 201. Raises a subclass of Refused."""
    resource = unknown.resource

    def prepare() -> Admission:
        unknown.reject_unknown_if_strict(manifest)
        with served.cluster.lock:
            served.cluster.refresh()
            batch = served.cluster.new_batch()
        admission = _limit_size(batch.admission_of_new_object(manifest, namespace=namespace))
        return PreparedAdmission(admission, served.cluster)

    size = json_size(manifest)
    if size < SMALL_BODY_BYTES:  # a change of thread would cost more than its admission
        unknown.reject_unknown_if_strict(manifest)
        prepared = None
    else:
        await turn.wait(size)
        prepared = await _prepare_in_thread(prepare)
    answer = await _submit_request(
        served,
        lambda batch: unknown.filter_warnings(batch.create(manifest, namespace=namespace, prepared=prepared)),
        about=_format_object_reference(resource, namespace, manifest_name(manifest)),
        dry_run=dry_run,
        arrival_s=turn.arrival_s,
    )
    return _object_response(resource, answer, code=201)


async def replace(
    served: ServedCluster,
    unknown: FieldValidation,
    namespace: str | None,
    name: str,
    change: Change,
    turn: BodyTurn,
    *,
    is_small: bool,
    status: bool,
    dry_run: bool,
) -> Response:
    """Update an object, or only its status, and respond with the result. Raises a subclass of Refused.

    `is_small` is true if `change` adds less than `SMALL_BODY_BYTES` to the object.
    """
    resource = unknown.resource
    replacing = ReplaceRequest(namespace, name, change, unknown, status=status)

    async def submit(admission: Admission) -> RequestReply:
        return await _submit_request(
            served,
            lambda batch: unknown.filter_warnings(batch.add_admitted_object(admission(batch))),
            about=_format_object_reference(resource, namespace, name),
            dry_run=dry_run,
            arrival_s=turn.arrival_s,
        )

    answer = None
    if is_small:
        try:
            answer = await submit(partial(replacing, only_if_small=True))
        except _LargeObject as large:
            drop_tracebacks(large)
    if answer is None:
        await turn.wait(MAX_BODY_BYTES)
        prepared = await _prepare_in_thread(lambda: PreparedAdmission(replacing, served.cluster))
        answer = await submit(prepared)
    if answer.shown is None:  # it was deleted with its last finalizer
        return json_reply(resource.with_type_meta(replacing.manifest), warnings=answer.outcome.warnings)
    if dry_run:  # `kubectl diff` compares the answer with the object
        answer.shown["metadata"]["resourceVersion"] = replacing.version
    return _object_response(resource, answer)


async def delete(
    served: ServedCluster,
    resource: Resource,
    namespace: str | None,
    name: str,
    options: DeleteOptions,
    *,
    dry_run: bool,
) -> Response:
    """Delete an object. Respond with it if it is still terminating, else confirm the deletion.

    Raises NotFound, Conflict, Forbidden.
    """
    kind = resource.kind
    grace = options.grace_period_seconds
    deletion = DeleteRequest(
        kind, kind.key_of(namespace, name), grace=grace, preconditions=options.preconditions
    )
    answer = await _submit_request(
        served, deletion, about=_format_object_reference(resource, namespace, name), dry_run=dry_run
    )
    if answer.shown is None:
        return json_reply(deleted_object_body(resource, deletion.before))
    return _object_response(resource, answer)


async def delete_each(
    served: ServedCluster,
    resource: Resource,
    names: Iterable[tuple[str | None, str]],
    options: DeleteOptions,
    *,
    dry_run: bool,
) -> None:
    """Delete the object of each namespace and name. Raises the errors of `delete`."""

    async def delete_one(namespace: str | None, name: str) -> None:
        try:
            await delete(served, resource, namespace, name, options, dry_run=dry_run)
        except NotFound as gone:  # another client was faster
            drop_tracebacks(gone)

    await asyncio.gather(*(delete_one(*each) for each in names))


async def replace_configuration(
    served: ServedCluster, document: dict[str, Any], *, dry_run: bool
) -> Response:
    """Replace the scheduler's configuration, and respond with the new one. Raises Invalid."""

    def prepare() -> PreparedAdmission[ParsedConfiguration]:
        return PreparedAdmission(lambda _: read_configuration(document), served.cluster)

    prepared = await _prepare_in_thread(prepare)
    answer = await _submit_request(
        served,
        lambda batch: batch.set_configuration(prepared(batch)),
        about=CONFIGURATION.name,
        dry_run=dry_run,
    )
    return json_reply(answer.outcome.object, warnings=answer.outcome.warnings)


def is_dry_run(values: list[str] | None) -> bool:
    """Whether `dryRun` is `All`. Raises BadRequest for another value."""
    for value in values or ():
        if value != "All":
            raise BadRequest(f'dryRun: Unsupported value: "{value}": supported values: "All"')
    return bool(values)


async def _prepare_in_thread[Prepared](prepare: Callable[[], Prepared]) -> Prepared:
    return await asyncio.get_running_loop().run_in_executor(_EARLY_ADMISSION, prepare)


async def _submit_request(
    served: ServedCluster,
    admit: Callable[[Batch], RequestOutcome],
    *,
    about: str | None,
    dry_run: bool,
    arrival_s: float | None = None,
) -> RequestReply:
    future = served.requests.submit(
        admit, about=about, dry_run=dry_run, user=served.user, arrival_s=arrival_s
    )
    # An error must not pass through a Future of asyncio, which keeps its traceback in a reference cycle.
    ended: Future[None] = Future()
    future.add_done_callback(lambda _: ended.set_result(None))
    # Shielded: the request is completed even if the client does not wait for the answer.
    await asyncio.shield(asyncio.wrap_future(ended))
    return future.result()


def _object_response(resource: Resource, answer: RequestReply, code: int = 200) -> Response:
    assert answer.shown is not None
    return json_reply(resource.from_stored(answer.shown), code=code, warnings=answer.outcome.warnings)


def _format_object_reference(resource: Resource, namespace: str | None, name: str | None) -> str | None:
    return None if name is None else f"{resource.kind.name}/{resource.kind.key_of(namespace, name)}"


class ReplaceRequest:
    """The admission of a PUT or PATCH of an object or of its status. `change` computes the new object.

    Once it is admitted, `manifest` is the new object, and `version` the resourceVersion of the old one.
    """

    def __init__(
        self, namespace: str | None, name: str, change: Change, unknown: FieldValidation, *, status: bool
    ) -> None:
        self.manifest: Mapping[str, Any] = {}
        self.version: str | None = None
        self._resource = unknown.resource
        self._namespace = namespace
        self._name = name
        self._change = change
        self._unknown = unknown
        self._status = status

    def __call__(self, view: RequestView, *, only_if_small: bool = False) -> admit.Admitted:
        kind = self._resource.kind
        key = kind.key_of(self._namespace, self._name)
        current = view.read(kind.name, key)
        if current is None:
            raise not_found_error(kind, self._name)
        if only_if_small and json_size(current.stored) >= SMALL_BODY_BYTES:
            raise _LargeObject
        changed = self._change(self._resource.from_stored(current.shown))
        if not isinstance(changed, dict):
            raise BadRequest("error decoding patch: the result is not an object")
        ensure_type_meta(changed, kind, self._resource.api_version)
        _check_name_matches_url(changed, self._name)
        self._unknown.reject_unknown_if_strict(
            changed, None if self._unknown.patch is None else current.stored
        )
        if self._resource.is_converted:
            converted = to_stored_version(kind, self._resource.version, changed)
            changed = with_alpha_version_of(current.stored, converted)
        manifest = _without_computed_status(changed, current)
        update = admit.update_status if self._status else admit.update
        admitted = update(view, manifest, namespace=self._namespace)
        _check_growth(admitted, current.stored)
        self.manifest, self.version = manifest, current.shown["metadata"].get("resourceVersion")
        return admitted


def _limit_size(admission: Admission) -> Admission:
    """Return an admission that refuses a new object if its defaults grow it beyond the limit on a body."""

    def admit_within_limit(view: RequestView) -> admit.Admitted:
        admitted = admission(view)
        if (size := json_size(admitted.object)) > MAX_BODY_BYTES:
            raise RequestEntityTooLarge(
                f"Request entity too large: with its defaults, the object would have {size} bytes,"
                f" limit is {MAX_BODY_BYTES}"
            )
        return admitted

    return admit_within_limit


def _check_growth(admitted: admit.Admitted, stored: Mapping[str, Any]) -> None:
    """Raise RequestEntityTooLarge if an update grows its object beyond the limit on a body.

    The admitted object is measured, not the patched one: admission keeps fields that a patch has removed.
    """
    if admitted.change == "unchanged" or admitted.gone:
        return
    size = _size_without_generation(admitted.object)
    if size > MAX_BODY_BYTES and size > _size_without_generation(stored):
        raise RequestEntityTooLarge(
            f"Request entity too large: the object would grow to {size} bytes, limit is {MAX_BODY_BYTES}"
        )


def _size_without_generation(manifest: Mapping[str, Any]) -> int:
    """Return the bytes of an object. Its generation can get a further digit by any change."""
    return json_size({**manifest, "metadata": {**manifest["metadata"], "generation": 0}})


def make_put_transform(manifest: dict[str, Any], name: str) -> Change:
    """Return the update function of a PUT. Raises BadRequest if the names in body and URL differ."""
    _check_name_matches_url(manifest, name)
    return lambda _: manifest


def _check_name_matches_url(manifest: Mapping[str, Any], name: str) -> None:
    in_body = manifest_name(manifest)
    if not in_body:
        raise BadRequest(
            f"the name of the object ({name} based on URL) was undeterminable: name must be provided"
        )
    if in_body != name:
        raise BadRequest(f"the name of the object ({in_body}) does not match the name on the URL ({name})")


def manifest_name(manifest: Mapping[str, Any]) -> str | None:
    """Return `metadata.name`; None if it is missing or not a string."""
    metadata = manifest.get("metadata")
    name = metadata.get("name") if isinstance(metadata, Mapping) else None
    return name if isinstance(name, str) and name else None


def _without_computed_status(manifest: Mapping[str, Any], current: ObjectRead) -> dict[str, Any]:
    """Return a client's `manifest` without the status fields that ganger adds when it is read.

    These fields are computed from the log and must not be stored. Otherwise a request that changes nothing
    would be a change.
    """
    status, before = manifest.get("status"), current.shown.get("status") or {}
    if not isinstance(status, Mapping):
        return dict(manifest)
    if status == before:
        without = {name: value for name, value in manifest.items() if name != "status"}
        return {**without, "status": current.stored["status"]} if "status" in current.stored else without
    stored = current.stored.get("status") or {}
    changed = {
        name: _drop_computed_status_items(given, before.get(name), stored.get(name))
        for name, given in status.items()
    }
    return {**manifest, "status": changed}


def _drop_computed_status_items(value: Any, shown: Any, stored: Any) -> Any:
    """Remove from a list in the status the items that ganger adds on reading, but does not store."""
    if not isinstance(value, list) or not isinstance(shown, list):
        return value
    ours = set(map(canonical_json, shown)).difference(map(canonical_json, stored or ()))
    return [item for item in value if canonical_json(item) not in ours]
