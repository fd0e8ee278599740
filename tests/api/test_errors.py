import logging

import pytest

from ganger.api.bodies import MAX_YAML_VALUES
from ganger.api.body_turns import MAX_BODY_BYTES
from ganger.store.errors import StoreLocked
from support.objects.build import node, pod
from support.running.api_world import CORE, GANGER_V1, NODES, PODS, Api

_NO_ROUTE = "the server could not find the requested resource"
_NO_METHOD = "the server does not allow this method on the requested resource"


@pytest.mark.parametrize(
    ("method", "path", "expected"),
    [
        pytest.param("GET", "/nothing", (404, "NotFound", _NO_ROUTE), id="no route"),
        pytest.param("GET", "/api/v1/deployments", (404, "NotFound", _NO_ROUTE), id="no such resource"),
        pytest.param("GET", "/apis/apps", (404, "NotFound", _NO_ROUTE), id="no such group"),
        pytest.param("GET", "/apis/apps/v1", (404, "NotFound", _NO_ROUTE), id="no such version"),
        pytest.param(
            "POST", "/api/v1/pods", (405, "MethodNotAllowed", _NO_METHOD), id="POST without namespace"
        ),
        pytest.param("PATCH", PODS, (405, "MethodNotAllowed", _NO_METHOD), id="PATCH of a collection"),
        pytest.param("PUT", PODS, (405, "MethodNotAllowed", _NO_METHOD), id="PUT of a collection"),
        pytest.param(
            "POST",
            f"{GANGER_V1}/queue",
            (405, "MethodNotAllowed", _NO_METHOD),
            id="POST to a read-only route",
        ),
    ],
)
def test_unknown_route_returns_404_and_wrong_method_405(
    api: Api, method: str, path: str, expected: tuple[int, str, str]
) -> None:
    assert api.refused(method, path) == expected


@pytest.mark.parametrize(
    ("method", "path", "served"),
    [
        ("GET", "v1alpha1/podgroups", "podgroups in v1beta1, v1alpha3, v1alpha2"),
        ("GET", "v1beta1/priorityclasses/high", "priorityclasses in v1"),
        (
            "POST",
            "v1/namespaces/default/workloads",
            (
                "workloads in v1beta1, v1alpha3, v1alpha2, v1alpha1; "
                "`ganger apply -f FILE` converts objects of v1"
            ),
        ),
        (
            "GET",
            "v2",
            (
                "podgroups in v1beta1, v1alpha3, v1alpha2; compositepodgroups in v1alpha3, v1beta1; "
                "workloads in v1beta1, v1alpha3, v1alpha2, v1alpha1; priorityclasses in v1"
            ),
        ),
    ],
)
def test_request_for_another_api_version_names_the_served_versions(
    api: Api, method: str, path: str, served: str
) -> None:
    message = f"{_NO_ROUTE}: of scheduling.k8s.io, it serves {served}"
    assert api.refused(method, f"/apis/scheduling.k8s.io/{path}") == (404, "NotFound", message)


def test_405_response_lists_valid_methods_in_the_allow_header(api: Api) -> None:
    assert api.client.patch(f"{GANGER_V1}/queue").headers["allow"] == "GET, HEAD"


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    ("content_type", "body", "expected"),
    [
        pytest.param(
            "application/x-www-form-urlencoded",
            b"a=b",
            (
                415,
                "UnsupportedMediaType",
                (
                    "the body of the request was in an unknown format - accepted media types include:"
                    " application/json, application/yaml (got application/x-www-form-urlencoded)"
                ),
            ),
            id="what curl sends by itself",
        ),
        pytest.param(
            "application/json",
            b'{"metadata":\n {"name": }}',
            (400, "BadRequest", "body: line 2, column 11: Expecting value"),
            id="malformed JSON",
        ),
        pytest.param(
            "application/json",
            b'{"a": NaN}',
            (400, "BadRequest", "body: NaN is not a number"),
            id="a number that JSON has not",
        ),
        pytest.param(
            "application/json",
            b'{"a": "\xff"}',
            (400, "BadRequest", "body, line 1, column 8: not UTF-8"),
            id="bytes that are no text",
        ),
        pytest.param(
            "application/json",
            b"[1]",
            (400, "BadRequest", "body, document 1, line 1: must be an object with fields"),
            id="a list",
        ),
        pytest.param(
            "application/json",
            b'{"kind": "NodeList", "items": [{}, {}]}',
            (400, "BadRequest", "body: must be one object, not 2"),
            id="a list of objects",
        ),
        pytest.param(
            "application/json",
            b'{"kind": "Node", "kind": "Node"}',
            (
                400,
                "BadRequest",
                "body, document 1, line 1, column 18: duplicate key 'kind'",
            ),
            id="a key twice",
        ),
        pytest.param(
            "application/json",
            b'{"value": ' + b"9" * 5000 + b"}",
            (400, "BadRequest", "body, document 1, line 1, column 11: the number has too many digits"),
            id="the number has too many digits",
        ),
        pytest.param(
            "application/json",
            b'{"a": ' * 200 + b"1" + b"}" * 200,
            (400, "BadRequest", "body, document 1, line 1, column 601: it is nested too deep"),
            id="nested too deep",
        ),
        pytest.param(
            "application/json",
            b"[" * 100_000,
            (400, "BadRequest", "body: it is nested too deep"),
            id="nested deeper than can be looked at",
        ),
        pytest.param(
            "application/json",
            b"metadata: {}",
            (400, "BadRequest", "body: line 1, column 1: Expecting value"),
            id="YAML that is called JSON",
        ),
        pytest.param(
            "application/json",
            b" ",
            (400, "BadRequest", "body: Required value: the request has no object"),
            id="nothing",
        ),
        pytest.param(
            "application/yaml",
            b"a: 1\n---\nb: 2\n",
            (400, "BadRequest", "body: must be one object, not 2"),
            id="two documents",
        ),
        pytest.param(
            "application/yaml",
            b"a: [" + b"[]," * MAX_YAML_VALUES + b"]",
            (
                400,
                "BadRequest",
                (
                    "body, document 1, line 1, column 149996: it has more than 50,000 values: "
                    "use JSON, or split it"
                ),
            ),
            id="too much YAML",
        ),
        pytest.param(
            "application/json",
            b" " * (MAX_BODY_BYTES + 1),
            (413, "RequestEntityTooLarge", "Request entity too large: limit is 3145728"),
            id="too large",
        ),
    ],
)
def test_malformed_oversized_or_unsupported_body_is_rejected_with_reason(
    api: Api, content_type: str, body: bytes, expected: tuple[int, str, str]
) -> None:
    assert api.refused("POST", NODES, content=body, headers={"Content-Type": content_type}) == expected


def test_malformed_yaml_names_line_and_column(api: Api) -> None:
    body = b"metadata:\n  name: [a\n"
    code, reason, message = api.refused(
        "POST", NODES, content=body, headers={"Content-Type": "application/yaml"}
    )
    assert (code, reason) == (400, "BadRequest")
    assert message.startswith("body")
    assert "line 3, column 1" in message


def test_chunked_body_over_the_size_limit_returns_413(api: Api) -> None:
    chunks = iter([b" " * MAX_BODY_BYTES, b" "])
    reply = api.refused("POST", NODES, content=chunks, headers={"Content-Type": "application/json"})
    assert reply[:2] == (413, "RequestEntityTooLarge")


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        pytest.param(
            "/clusters/other/api/v1/pods", (404, "NotFound", 'clusters "other" not found'), id="none"
        ),
        pytest.param(
            "/clusters/No_Body/api/v1/pods",
            (
                400,
                "BadRequest",
                (
                    'cluster: Invalid value: "No_Body": must be a lowercase RFC 1123 subdomain,'
                    " such as 'team-a'"
                ),
            ),
            id="bad name",
        ),
        pytest.param("/clusters", (404, "NotFound", _NO_ROUTE), id="no name"),
    ],
)
def test_unknown_cluster_returns_404_and_invalid_cluster_name_400(
    api: Api, path: str, expected: tuple[int, str, str]
) -> None:
    assert api.refused("GET", path) == expected


def test_new_cluster_is_created_by_posting_its_first_valid_object(api: Api) -> None:
    other = f"/clusters/team-a{PODS}"
    assert api.refused("POST", other, json={"metadata": {"name": "Bad_Name"}})[0] == 422
    assert api.refused("GET", other)[0] == 404
    assert api.refused("DELETE", f"{other}/p") == (404, "NotFound", 'clusters "team-a" not found')
    api.post(other, pod("p"))
    assert [item["metadata"]["name"] for item in api.get(other)["items"]] == ["p"]
    assert api.get(f"/clusters/team-a{GANGER_V1}/log/head")["position"] == 1
    assert api.get(PODS)["items"] == []
    assert api.get(f"/clusters/default{PODS}")["items"] == []


def test_locked_store_returns_503_and_logs_one_line_without_traceback(
    api: Api, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    told = "the store x is locked by another process: try again, or stop that process"

    def locked(*_: object, **__: object) -> None:
        raise StoreLocked(told) from OSError("locked")

    monkeypatch.setattr(type(api.served.cluster.log), "transaction", locked)
    with caplog.at_level(logging.WARNING, "ganger.api"):
        assert api.refused("POST", PODS, json=pod("p")) == (503, "ServiceUnavailable", told)
    assert [(record.getMessage(), record.exc_info) for record in caplog.records] == [
        (f"POST {PODS}: {told}", None)
    ]


def test_unexpected_exception_returns_500_without_its_message(
    api: Api, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    def broken(*_: object) -> None:
        raise RuntimeError("secret")

    monkeypatch.setattr(type(api.served.cluster), "refresh", broken)
    with caplog.at_level(logging.ERROR, "ganger.api"):
        code, reason, message = api.refused("GET", PODS)
    assert (code, reason) == (500, "InternalError")
    assert "secret" not in message


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("before", ["", "/clusters/default"])
@pytest.mark.parametrize(
    ("path", "code"),
    [
        pytest.param(f"{PODS}/%00", 404, id="a name"),
        pytest.param(f"{CORE}/namespaces/a%00/pods", 404, id="a namespace"),
        pytest.param(f"{GANGER_V1}/nodes/%00/history", 404, id="a history"),
        pytest.param(f"{GANGER_V1}/namespaces/%00/pods/x/why", 404, id="why"),
        pytest.param(f"{CORE}/namespaces/default/events/%00.1", 404, id="an Event"),
        pytest.param(f"{GANGER_V1}/attempts?entity=Pod/%00", 400, id="an entity"),
        pytest.param(
            f"{CORE}/namespaces/default/events?fieldSelector=involvedObject.name%3D%00", 400, id="a field"
        ),
    ],
)
def test_name_with_nul_byte_returns_a_client_error_not_a_store_failure(
    api_on_both: Api, before: str, path: str, code: int
) -> None:
    """PostgreSQL would fail on a text with NUL."""
    api_on_both.post(NODES, node("n"))
    assert api_on_both.refused("GET", f"{before}{path}")[0] == code
