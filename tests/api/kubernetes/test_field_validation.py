import json
from typing import Any

import pytest

from ganger.api.kubernetes.patches import MERGE_PATCH
from support.objects.build import pod
from support.running.api_world import PODS, Api

CREATED = 'Pod in version "v1" cannot be handled as a Pod: strict decoding error: unknown field "spec.colour"'
PATCHED = (
    ' "" is invalid: patch: Invalid value: "{\\"spec\\": {\\"colour\\": 1}}": strict decoding error: unknown'
    ' field "spec.colour"'
)
WARNING = '299 - "unknown field \\"spec.colour\\""'


def _pod_with_unknown_field() -> dict[str, Any]:
    manifest = pod("p")
    manifest["spec"]["colour"] = 1
    return manifest


def _send(api: Api, method: str, mode: str | None) -> Any:
    params = {} if mode is None else {"fieldValidation": mode}
    if method == "PATCH":
        body, headers = json.dumps({"spec": {"colour": 1}}), {"Content-Type": MERGE_PATCH}
        return api.client.patch(f"{PODS}/p", content=body, headers=headers, params=params)
    path = f"{PODS}/p" if method == "PUT" else PODS
    return api.client.request(method, path, json=_pod_with_unknown_field(), params=params)


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("method", ["POST", "PUT", "PATCH"])
@pytest.mark.parametrize(
    ("mode", "warned"), [(None, True), ("", True), ("Warn", True), ("Ignore", False)], ids=str
)
def test_unknown_field_is_stored_with_a_warning_unless_mode_is_ignore(
    api: Api, method: str, mode: str | None, warned: bool
) -> None:
    if method != "POST":
        api.post(PODS, pod("p"))
    reply = _send(api, method, mode)
    assert reply.json()["spec"]["colour"] == 1
    assert reply.headers.get("warning") == (WARNING if warned else None)


@pytest.mark.parametrize(
    ("method", "expected"),
    [
        pytest.param("POST", (400, "BadRequest", CREATED), id="create"),
        pytest.param("PUT", (400, "BadRequest", CREATED), id="replace"),
        pytest.param("PATCH", (422, "Invalid", PATCHED), id="patch"),
    ],
)
def test_strict_mode_rejects_unknown_fields(api: Api, method: str, expected: tuple[int, str, str]) -> None:
    if method != "POST":
        api.post(PODS, pod("p"))
    body = _send(api, method, "Strict").json()
    assert (body["code"], body["reason"], body["message"]) == expected


def test_strict_patch_ignores_unknown_fields_already_stored(api: Api) -> None:
    api.post(PODS, _pod_with_unknown_field())
    patch = json.dumps({"metadata": {"labels": {"a": "b"}}})
    headers = {"Content-Type": MERGE_PATCH}
    reply = api.client.patch(f"{PODS}/p?fieldValidation=Strict", content=patch, headers=headers)
    assert (reply.status_code, reply.json()["metadata"]["labels"]) == (200, {"a": "b"})


def test_unsupported_field_validation_mode_returns_400(api: Api) -> None:
    assert api.refused("POST", f"{PODS}?fieldValidation=Maybe", json=pod("p")) == (
        400,
        "BadRequest",
        'fieldValidation: Unsupported value: "Maybe": supported values: "Ignore", "Strict", "Warn"',
    )
