import re
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest
from jsonpointer import JsonPointer

from ganger.api import schemas
from ganger.history.log_pages import LogPage
from support.objects.build import node, pod
from support.paths import REPO
from support.running.api_world import GANGER_V1, NODES, PODS, Api

PAGE = (REPO / "docs/reference/api.md").read_text(encoding="utf-8")


def test_api_docs_mention_only_routes_that_exist(api: Api) -> None:
    named = set(re.findall(r"`(/[\w/.]+)`", PAGE.partition("<!-- end -->")[2])) - {
        GANGER_V1,
        "/clusters/NAME",
    }
    assert named - set(api.app.openapi()["paths"]) == {"/openapi.json"}


def test_every_openapi_operation_has_a_summary_and_status_as_422_schema(api: Api) -> None:
    for path, operations in api.app.openapi()["paths"].items():
        for method, operation in operations.items():
            assert operation["summary"], (method, path)
            assert "422" not in operation["responses"] or (
                operation["responses"]["422"]["content"]["application/json"]["schema"]["$ref"].endswith(
                    "/Status"
                )
            ), (method, path)


def test_every_path_placeholder_is_declared_as_an_openapi_parameter(api: Api) -> None:
    for path, operations in api.app.openapi()["paths"].items():
        for method, operation in operations.items():
            named = [each["name"] for each in operation.get("parameters", ()) if each["in"] == "path"]
            assert sorted(named) == sorted(re.findall(r"{(\w+)}", path)), (method, path)


@pytest.mark.parametrize("path", ["/openapi.json", "/openapi/v2", "/openapi/v3"])
def test_every_ref_in_the_openapi_documents_resolves(api: Api, path: str) -> None:
    documents = [api.get(path)]
    documents += [api.get(each["serverRelativeURL"]) for each in _index_entries(documents[0])]
    assert [(each, to) for each in documents for to in _references(each) if not _resolves(each, to)] == []
    assert path != "/openapi.json" or "#/components/schemas/ObjectToDelete" in _references(documents[0])


def _index_entries(document: dict[str, Any]) -> list[dict[str, str]]:
    return [each for each in document["paths"].values() if "serverRelativeURL" in each]


def _references(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        if isinstance(value.get("$ref"), str):
            yield value["$ref"]
        for inner in value.values():
            yield from _references(inner)
    elif isinstance(value, list):
        for inner in value:
            yield from _references(inner)


def _resolves(document: Any, reference: str) -> bool:
    return reference.startswith("#") and JsonPointer(reference[1:]).resolve(document, None) is not None


@pytest.mark.parametrize(
    ("path", "described"),
    [
        pytest.param("log", LogPage, id="LogPage"),
        pytest.param("log/1", schemas.Entry, id="Entry"),
        pytest.param("log/head", schemas.Head, id="Head"),
        pytest.param("attempts", schemas.AttemptPage, id="AttemptPage"),
        pytest.param("attempts/3", schemas.AttemptRecord, id="AttemptRecord"),
        pytest.param("config", schemas.Configuration, id="Configuration"),
    ],
)
def test_hand_built_responses_match_their_documented_schemas(
    api: Api, path: str, described: type[schemas.AnswerBody]
) -> None:
    api.post(NODES, node("n", cpu="1"))
    api.post(PODS, pod("p", cpu="1"))
    api.settle()
    answer = api.client.get(f"{GANGER_V1}/{path}").content
    read = msgspec.json.encode(msgspec.json.decode(answer, type=described))
    assert msgspec.json.decode(read) == msgspec.json.decode(answer)


def test_openapi_has_schemas_for_explanation_and_its_nested_types(api: Api) -> None:
    document = api.app.openapi()
    schemas = document["components"]["schemas"]
    parts = set(re.findall(r"#/components/schemas/(\w+)", str(document)))
    assert {"Explanation", "TreeNode", "Cause", "Placement", "NodeOverview", "Eviction"} <= parts
    assert {"wouldHelp", "nextTry", "placements"} <= set(schemas["Explanation"]["properties"])
