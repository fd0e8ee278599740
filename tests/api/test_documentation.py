import json
import re
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest
import yaml
from jsonpointer import JsonPointer

from ganger.api import schemas
from support.objects.build import node, pod
from support.paths import REPO
from support.running.api_world import BOOK, NODES, PODS, Api

PAGE = (REPO / "docs" / "api.md").read_text(encoding="utf-8")


def test_the_manual_names_only_paths_of_the_application(api: Api) -> None:
    named = set(re.findall(r"`(/[\w/.]+)`", PAGE)) - {BOOK, "/clusters/NAME"}
    assert named - set(api.app.openapi()["paths"]) == {"/docs", "/openapi.json"}


def test_the_requests_of_the_manual_are_answered_as_it_shows(api: Api) -> None:
    files = [REPO / "examples" / "quickstart" / f"{name}.yaml" for name in ("nodes", "tune", "train")]
    api.served.cluster.apply([each for file in files for each in yaml.safe_load_all(file.read_text())])
    api.settle()

    story, why = (api.get(path) for path in re.findall(r"curl -s '?localhost:8470([^'\s]+)", PAGE))

    (shown,) = re.findall(r"```json\n(.*?)```", PAGE, flags=re.DOTALL)
    assert _shortened(story, like=json.loads(shown)) == json.loads(shown)
    assert why["started"] is False


def _shortened(value: Any, like: Any) -> Any:
    """`value` with only the fields that `like` has."""
    if isinstance(like, dict):
        return {key: _shortened(value[key], inner) for key, inner in like.items()}
    if isinstance(like, list):
        return [_shortened(*pair) for pair in zip(value, like, strict=True)]
    return value


def test_every_route_says_what_it_is_and_how_it_refuses(api: Api) -> None:
    for path, operations in api.app.openapi()["paths"].items():
        for method, operation in operations.items():
            assert operation["summary"], (method, path)
            assert "422" not in operation["responses"] or (
                operation["responses"]["422"]["content"]["application/json"]["schema"]["$ref"].endswith(
                    "/Status"
                )
            ), (method, path)


def test_the_docs_page_needs_no_network(api: Api) -> None:
    page = api.client.get("/docs").text
    assert "<script" not in page
    assert not re.search(r"https?://", page)
    for path in api.app.openapi()["paths"]:
        assert f"<code>{path}</code>" in page


def test_every_part_of_a_path_is_a_parameter(api: Api) -> None:
    for path, operations in api.app.openapi()["paths"].items():
        for method, operation in operations.items():
            named = [each["name"] for each in operation.get("parameters", ()) if each["in"] == "path"]
            assert sorted(named) == sorted(re.findall(r"{(\w+)}", path)), (method, path)


@pytest.mark.parametrize("path", ["/openapi.json", "/openapi/v2", "/openapi/v3"])
def test_every_reference_leads_somewhere(api: Api, path: str) -> None:
    documents = [api.get(path)]
    documents += [api.get(each["serverRelativeURL"]) for each in _indexed(documents[0])]
    assert [(each, to) for each in documents for to in _references(each) if not _leads(each, to)] == []
    assert path != "/openapi.json" or "#/components/schemas/ObjectToDelete" in _references(documents[0])


def _indexed(document: dict[str, Any]) -> list[dict[str, str]]:
    """Where an index has its documents."""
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


def _leads(document: Any, reference: str) -> bool:
    return reference.startswith("#") and JsonPointer(reference[1:]).resolve(document, None) is not None


@pytest.mark.parametrize(
    ("path", "described"),
    [
        pytest.param("log", schemas.LogPage, id="LogPage"),
        pytest.param("log/1", schemas.Entry, id="Entry"),
        pytest.param("log/head", schemas.Head, id="Head"),
        pytest.param("attempts", schemas.AttemptPage, id="AttemptPage"),
        pytest.param("attempts/3", schemas.AttemptRecord, id="AttemptRecord"),
        pytest.param("config", schemas.Configuration, id="Configuration"),
    ],
)
def test_answers_without_a_struct_are_as_described(
    api: Api, path: str, described: type[schemas.AnswerBody]
) -> None:
    api.post(NODES, node("n", cpu="1"))
    api.post(PODS, pod("p", cpu="1"))
    api.settle()
    answer = api.client.get(f"{BOOK}/{path}").content
    read = msgspec.json.encode(msgspec.json.decode(answer, type=described))
    assert msgspec.json.decode(read) == msgspec.json.decode(answer)


def test_an_explanation_is_described_in_all_its_parts(api: Api) -> None:
    document = api.app.openapi()
    schemas = document["components"]["schemas"]
    parts = set(re.findall(r"#/components/schemas/(\w+)", str(document)))
    assert {"Explanation", "TreeNode", "Cause", "Placement", "NodeOverview", "Eviction"} <= parts
    assert {"wouldHelp", "nextTry", "placements"} <= set(schemas["Explanation"]["properties"])
