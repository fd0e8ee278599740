"""Requests that change objects or the configuration, and their answers."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from fastapi.responses import Response

from ganger.api.clusters import Served
from ganger.api.errors import bad_value
from ganger.api.kubernetes.deleting import DeleteOptions, DeleteRequest, gone
from ganger.api.kubernetes.listing import ListPage
from ganger.api.kubernetes.patches import Change
from ganger.api.kubernetes.reading import body_of
from ganger.api.kubernetes.replacing import Replacing, name_of
from ganger.api.kubernetes.resource import Resource
from ganger.api.kubernetes.unknown_fields import UnknownFields
from ganger.api.queries import MOST_INT64
from ganger.api.replies import json_reply
from ganger.domain.admission.configuration.write import CONFIGURATION
from ganger.domain.errors import BadRequest, NotFound
from ganger.worker.batch import Batch, RequestOutcome
from ganger.worker.requests import Answer


async def create(
    served: Served, unknown: UnknownFields, namespace: str | None, manifest: dict[str, Any], *, dry_run: bool
) -> Response:
    """Create an object; the answer is 201 with the object. Raises a Refused."""
    resource = unknown.resource
    unknown.check(manifest)
    answer = await _ask(
        served,
        lambda batch: unknown.settle(batch.create(manifest, namespace=namespace)),
        about=_about(resource, namespace, name_of(manifest)),
        dry_run=dry_run,
    )
    return _shown(resource, answer, code=201)


async def replace(
    served: Served,
    unknown: UnknownFields,
    namespace: str | None,
    name: str,
    change: Change,
    *,
    status: bool,
    dry_run: bool,
) -> Response:
    """Replace an object, or with `status` only its status; the answer is the new object. Raises a Refused."""
    resource = unknown.resource
    replacing = Replacing(namespace, name, change, unknown, status=status)
    answer = await _ask(served, replacing, about=_about(resource, namespace, name), dry_run=dry_run)
    if answer.shown is None:  # it was deleted with its last finalizer
        return json_reply(resource.shown(replacing.manifest), warnings=answer.outcome.warnings)
    if dry_run:  # `kubectl diff` compares the answer with the object
        answer.shown["metadata"]["resourceVersion"] = replacing.version
    return _shown(resource, answer)


async def delete(
    served: Served,
    resource: Resource,
    namespace: str | None,
    name: str,
    options: DeleteOptions,
    *,
    dry_run: bool,
) -> Response:
    """Delete an object; the answer is the terminating object, or that it is gone.

    Raises NotFound, Conflict, Forbidden.
    """
    kind = resource.kind
    grace = options.grace_period_seconds
    if grace is not None and grace < 0:
        raise bad_value("gracePeriodSeconds", grace, "must be greater than or equal to 0")
    if grace is not None and grace > MOST_INT64:
        raise bad_value("gracePeriodSeconds", grace, f"must be less than or equal to {MOST_INT64}")
    deletion = DeleteRequest(
        kind, kind.key_of(namespace, name), grace=grace, preconditions=options.preconditions
    )
    answer = await _ask(served, deletion, about=_about(resource, namespace, name), dry_run=dry_run)
    if answer.shown is None:
        return json_reply(gone(resource, deletion.before))
    return _shown(resource, answer)


async def delete_all(
    served: Served, resource: Resource, found: ListPage, options: DeleteOptions, *, dry_run: bool
) -> Response:
    """Delete the objects of `found`, one by one; the answer is the list as it was. Raises as `delete`."""

    async def delete_one(manifest: dict[str, Any]) -> None:
        metadata = manifest["metadata"]
        with suppress(NotFound):  # another client was faster
            namespace, name = metadata.get("namespace"), metadata["name"]
            await delete(served, resource, namespace, name, options, dry_run=dry_run)

    await asyncio.gather(*map(delete_one, found.items))
    return json_reply(body_of(found, resource))


async def configure(served: Served, document: dict[str, Any], *, dry_run: bool) -> Response:
    """Replace the configuration; the answer is the new one. Raises Invalid."""
    answer = await _ask(
        served, lambda batch: batch.configure(document), about=CONFIGURATION.name, dry_run=dry_run
    )
    return json_reply(answer.outcome.object, warnings=answer.outcome.warnings)


def is_dry_run(values: list[str] | None) -> bool:
    """Whether `dryRun` is `All`. Raises BadRequest for another value."""
    for value in values or ():
        if value != "All":
            raise BadRequest(f'dryRun: Unsupported value: "{value}": supported values: "All"')
    return bool(values)


async def _ask(
    served: Served, admit: Callable[[Batch], RequestOutcome], *, about: str | None, dry_run: bool
) -> Answer:
    future = served.requests.submit(admit, about=about, dry_run=dry_run, user=served.user)
    # Shielded: the request is completed even if the client does not wait for the answer.
    return await asyncio.shield(asyncio.wrap_future(future))


def _shown(resource: Resource, answer: Answer, code: int = 200) -> Response:
    assert answer.shown is not None
    return json_reply(resource.shown(answer.shown), code=code, warnings=answer.outcome.warnings)


def _about(resource: Resource, namespace: str | None, name: str | None) -> str | None:
    return None if name is None else f"{resource.kind.name}/{resource.kind.key_of(namespace, name)}"
