"""Text that no store can keep is refused at the edge, wherever a request has it."""

import pytest

from ganger.api.kubernetes.patches import JSON_PATCH, MERGE_PATCH, STRATEGIC_MERGE_PATCH
from ganger.api.protobuf import PROTOBUF
from support.objects.build import pod
from support.running.api_world import CORE, GANGER_V1, PODS, Api

HALF = r"\ud800"


def _pod(metadata: str) -> str:
    return f'{{"metadata": {{{metadata}}}, "spec": {{"containers": [{{"name": "c", "image": "i"}}]}}}}'


BODIES = [
    pytest.param("POST", PODS, "application/json", _pod(f'"name": "a{HALF}"'), id="a name"),
    pytest.param("POST", PODS, "application/yaml", _pod(f'"annotations": {{"a": "{HALF}"}}'), id="a value"),
    pytest.param("POST", PODS, "application/yaml", f'metadata: {{name: "{HALF}"}}', id="YAML"),
    pytest.param("POST", PODS, "application/json", _pod(f'"annotations": {{"{HALF}": ""}}'), id="a key"),
    pytest.param("PUT", f"{PODS}/p", "application/json", _pod(f'"name": "p", "{HALF}": 1'), id="a field"),
    pytest.param(
        "PATCH", f"{PODS}/p", MERGE_PATCH, f'{{"metadata": {{"labels": {{"a": "{HALF}"}}}}}}', id="merge"
    ),
    pytest.param(
        "PATCH", f"{PODS}/p", STRATEGIC_MERGE_PATCH, f'{{"metadata": {{"{HALF}": 1}}}}', id="strategic"
    ),
    pytest.param(
        "PATCH",
        f"{PODS}/p",
        JSON_PATCH,
        f'[{{"op": "add", "path": "/metadata/{HALF}", "value": 1}}]',
        id="JSON patch",
    ),
    pytest.param(
        "DELETE", f"{PODS}/p", "application/json", f'{{"preconditions": {{"uid": "{HALF}"}}}}', id="options"
    ),
    pytest.param("POST", f"{GANGER_V1}/whatif", "application/json", f'{{"save": "{HALF}"}}', id="what if"),
    pytest.param("PUT", f"{GANGER_V1}/config", "application/json", f'{{"{HALF}": 1}}', id="configuration"),
]


@pytest.mark.slow(one_in=5)
@pytest.mark.parametrize(("method", "path", "media_type", "body"), BODIES)
def test_lone_surrogate_anywhere_in_a_request_body_returns_400(
    api: Api, method: str, path: str, media_type: str, body: str
) -> None:
    api.post(PODS, pod("p"))
    code, reason, message = api.refused(method, path, content=body, headers={"Content-Type": media_type})
    assert (code, reason) == (400, "BadRequest")
    assert "half of a surrogate pair" in message or "invalid Unicode character" in message
    assert api.served.cluster.log.head().position == 1


def test_protobuf_string_that_is_not_utf_8_returns_400(api: Api) -> None:
    half = "\ud800".encode("utf-8", "surrogatepass")
    name = b"\x0a%c%b" % (len(half), half)
    namespace = b"\x0a%c%b" % (len(name), name)
    kind = b"\x0a\x02v1\x12\x09Namespace"
    body = b"k8s\0\x0a%c%b\x12%c%b" % (len(kind), kind, len(namespace), namespace)
    refusal = api.refused("POST", f"{CORE}/namespaces", content=body, headers={"Content-Type": PROTOBUF})
    assert refusal == (400, "BadRequest", "body: a text of a protobuf message is not UTF-8")
