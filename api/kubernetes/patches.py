"""Patches: the formats of a PATCH, and how each changes an object.

The result is admitted like a PUT, so patches need no rules of their own. There is no server-side apply, since
the log would have to store an owner for every field.

Sources: RFC 6902 (JSON patch), RFC 7386 (merge patch); k8s.io/apiserver, endpoints/handlers.
"""

from collections.abc import Callable, Mapping
from copy import deepcopy
from dataclasses import dataclass
from typing import Any, Final

from fastapi import Request
from jsonpatch import JsonPatch, JsonPatchException
from jsonpointer import JsonPointer, JsonPointerException

from ganger.api.bodies import (
    check_collections,
    json_size,
    media_type_error,
    media_type_of,
    read_body_in_turn,
    read_in_thread,
)
from ganger.api.body_turns import MAX_BODY_BYTES, SMALL_BODY_BYTES
from ganger.api.errors import RequestEntityTooLarge
from ganger.api.kubernetes.strategic_merge import merge_rules_of, strategic_merge
from ganger.domain.errors import BadRequest, FieldError, Invalid
from ganger.domain.kube.kinds import Kind
from ganger.interpreting.admission.documents import parse_json_value
from ganger.interpreting.admission.nesting import is_too_deep

JSON_PATCH: Final = "application/json-patch+json"
MERGE_PATCH: Final = "application/merge-patch+json"
STRATEGIC_MERGE_PATCH: Final = "application/strategic-merge-patch+json"
PATCH_TYPES: Final = (JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH)

_APPLY: Final = ("application/apply-patch+yaml", "application/apply-patch+cbor")
_NO_APPLY: Final = " (ganger has no server-side apply, since it does not track field ownership)"

MAX_OPERATIONS: Final = 10_000
"""Most operations of one JSON patch, as in Kubernetes."""

Change = Callable[[dict[str, Any]], Any]
"""Returns the changed object and leaves the given one as it is. Raises a Refused if that is impossible."""


@dataclass(frozen=True)
class Patch:
    """A parsed PATCH body: its text, and the function that applies it. A small patch can add only little."""

    text: str
    change: Change
    is_small: bool


async def read_patch(request: Request, kind: Kind) -> Patch:
    """The patch in the body, for an object of `kind`.

    Raises UnsupportedMediaType, RequestEntityTooLarge, TooManyRequests, and BadRequest for a wrong patch.
    """
    media_type = media_type_of(request)
    if media_type not in PATCH_TYPES:
        raise media_type_error(PATCH_TYPES, _NO_APPLY if media_type in _APPLY else "")
    body = await read_body_in_turn(request)
    is_short = len(body) < SMALL_BODY_BYTES

    def parse() -> Patch:
        check_collections(body)
        patch = parse_json_value(body, "error decoding patch")
        change = _parse_patch(patch, media_type, kind)
        has_copies = media_type == JSON_PATCH and any(step["op"] == "copy" for step in patch)
        return Patch(body.decode("utf-8-sig"), change, is_small=is_short and not has_copies)

    return parse() if is_short else await read_in_thread(parse)


def _parse_patch(patch: Any, media_type: str, kind: Kind) -> Change:
    if media_type == JSON_PATCH:
        return _parse_json_patch(patch)
    if not isinstance(patch, dict):
        raise BadRequest("error decoding patch: it must be an object")
    if media_type == MERGE_PATCH:
        return lambda current: apply_merge_patch(current, patch)
    rules = merge_rules_of(kind)
    return lambda current: strategic_merge(current, patch, rules)


def apply_merge_patch(current: Any, patch: Any) -> Any:
    if not isinstance(patch, Mapping):
        return patch
    merged = dict(current) if isinstance(current, Mapping) else {}
    for name, value in patch.items():
        if value is None:
            merged.pop(name, None)
        else:
            merged[name] = apply_merge_patch(merged.get(name), value)
    return merged


def _parse_json_patch(patch: Any) -> Change:
    """Return a function that applies the JSON patch. Raises BadRequest if it is malformed."""
    if not isinstance(patch, list):
        raise BadRequest("error decoding patch: it must be a list of operations")
    if len(patch) > MAX_OPERATIONS:
        raise RequestEntityTooLarge(
            f"The allowed maximum operations in a JSON patch is {MAX_OPERATIONS}, got {len(patch)}"
        )
    try:
        JsonPatch(patch)
    except (JsonPatchException, JsonPointerException) as error:
        raise BadRequest(f"error decoding patch: {error}") from error
    return lambda current: _apply_json_patch(current, patch)


def _apply_json_patch(current: dict[str, Any], operations: list[dict[str, Any]]) -> Any:
    patched: Any = current
    copied = 0
    try:
        for index, step in enumerate(operations):
            if step["op"] == "copy" and isinstance(
                step.get("from"), str
            ):  # other faults are found when it is applied
                copied += _size_of_copy(JsonPointer(step["from"]).resolve(patched))
                if copied > MAX_BODY_BYTES:
                    raise _patch_failed_error(f"its copies have more than {MAX_BODY_BYTES} bytes")
            # A later operation can change the value that this one adds, and a patch can be applied twice.
            patched = JsonPatch([deepcopy(step)]).apply(patched, in_place=index > 0)
    except (JsonPatchException, JsonPointerException) as error:
        raise _patch_failed_error(str(error)) from error
    if is_too_deep(patched):
        raise _patch_failed_error("the object would be nested too deep")
    return patched


def _size_of_copy(value: Any) -> int:
    """Return the bytes that `value` has as JSON. Raises Invalid if it is nested too deep."""
    if is_too_deep(value):
        raise _patch_failed_error("the object would be nested too deep")
    return json_size(value)


def _patch_failed_error(why: str) -> Invalid:
    """Build Kubernetes' generic error for a failed patch, with the actual reason in its `causes`."""
    return Invalid(
        "the server rejected our request due to an error in our request",
        causes=[FieldError("UnexpectedServerResponse", why, "")],
    )
