"""`/openapi.json` has the types and the meanings of objects, and of what history, why and report send."""

import importlib.util
import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from types import ModuleType
from typing import Any

import msgspec
import pytest
import yaml
import zstandard
from datamodel_code_generator import DataModelType, InputFileType, generate
from jsonschema import Draft202012Validator
from msgspec import inspect as info

from ganger.api.kubernetes.object_schemas import object_schemas
from ganger.api.response_schemas import response_schemas
from ganger.api.routers.whatif import WhatIfRequest
from ganger.api.schemas import request_body_schema
from ganger.domain.events import PAYLOADS, VERSIONS
from ganger.domain.events.envelope import Draft, canonical_json
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.store.engine import open_store
from support.objects.build import VIRTUAL_START_US
from support.objects.two_tenants import simulate
from support.paths import DATA, REPO
from support.running.api_world import GANGER_V1, Api
from support.running.tokens import bearer, require_tokens

Json = dict[str, Any]

TRAIN = f"{GANGER_V1}/namespaces/default/podgroups/train"
RELEASED = json.loads((DATA / "openapi_names_739d8f84.json").read_text())
"""The operation ids and the names of the schemas in `/openapi.json` of that release."""


@pytest.fixture
def document(api: Api) -> Json:
    return api.get("/openapi.json")


def _schema_errors(document: Json, name: str, value: Any) -> list[str]:
    """Return the errors of `value` against the schema `name`."""
    schema = {"$ref": f"#/components/schemas/{name}", "components": document["components"]}
    return [f"{each.json_path}: {each.message}" for each in Draft202012Validator(schema).iter_errors(value)]


def _event_errors(document: Json, items: list[Json]) -> list[str]:
    """Each event is compared with the schema that the discriminator names, as a client does."""
    mapping = document["components"]["schemas"]["Envelope"]["discriminator"]["mapping"]
    events = (each["event"] for each in items)
    return [
        fault
        for each in events
        for fault in _schema_errors(document, mapping[each["type"]].split("/")[-1], each)
    ]


def _refuse_train(api: Api) -> None:
    files = [REPO / "examples" / "quickstart" / f"{name}.yaml" for name in ("nodes", "tune", "train")]
    api.served.requests.cluster.apply(
        [each for file in files for each in yaml.safe_load_all(file.read_text())]
    )
    api.settle()


def _logged(api: Api, drafts: list[Draft]) -> list[Json]:
    """The items that the log's route sends for `drafts`."""
    api.served.cluster.log.append(drafts, at=VIRTUAL_START_US)
    return api.get(f"{GANGER_V1}/log?limit={len(drafts)}")["items"]


def _example(of: info.Type, *, is_full: bool) -> Any:
    """A value of a type. Its structs have all their fields if `is_full`, else only the required fields."""
    match of:
        case info.StructType():
            fields = (each for each in of.fields if is_full or each.required)
            return of.cls(**{each.name: _example(each.type, is_full=is_full) for each in fields})
        case info.UnionType():
            return _example(of.types[0], is_full=is_full)
        case info.VarTupleType():
            return (_example(of.item_type, is_full=is_full),)
        case info.TupleType():
            return tuple(_example(each, is_full=is_full) for each in of.item_types)
        case info.LiteralType():
            return of.values[0]
    plain = {info.StrType: "a", info.IntType: 7, info.BoolType: True, info.RawType: msgspec.Raw(b'{"a":1}')}
    return plain[type(of)]


def _drafts_of_all_types(*, is_full: bool) -> list[Draft]:
    return [
        encode_event_for_append(_example(info.type_info(each), is_full=is_full), actor="t")
        for each in PAYLOADS.values()
    ]


# Events


@pytest.mark.slow
@pytest.mark.parametrize("is_full", [True, False], ids=["all fields", "required fields"])
def test_log_events_of_every_type_validate_against_the_openapi_schema(
    api: Api, document: Json, is_full: bool
) -> None:
    items = _logged(api, _drafts_of_all_types(is_full=is_full))
    assert [each["event"]["type"] for each in items] == list(PAYLOADS)
    assert _event_errors(document, items) == []


def test_events_of_earlier_versions_validate_against_the_schema(api: Api, document: Json) -> None:
    older = {}
    for file in sorted((DATA / "releases").glob("*/*.jsonl.zst")):
        with zstandard.open(file, "rt") as lines:
            for event in (row["event"] for row in map(json.loads, lines) if "event" in row):
                if event["version"] < VERSIONS[event["type"]]:
                    older[canonical_json(event["payload"])] = event
    drafts = [
        Draft(type=each["type"], version=each["version"], subjects=(), payload=payload, actor="t")
        for payload, each in older.items()
    ]
    items = _logged(api, drafts)
    assert ("GroupAttempted", 1) in {(each["event"]["type"], each["event"]["version"]) for each in items}
    assert _event_errors(document, items) == []


def test_events_redacted_for_a_tenant_validate_against_the_schema(
    api: Api, document: Json, tmp_path: Path
) -> None:
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]}, root={"namespaces": ["*"]})
    simulate(api)
    items = api.get(f"{GANGER_V1}/log?limit=1000", **bearer("ada"))["items"]
    attempts = [each["event"]["payload"] for each in items if each["event"]["type"] == "GroupAttempted"]
    assert {bool(each) for each in attempts} == {True, False}
    assert _event_errors(document, items) == []


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize(
    "change",
    [{"type": "PodBound"}, {"type": "Unknown"}, {"payload": {"at": 1}}, {"position": "1"}],
    ids=str,
)
def test_envelope_schema_rejects_a_wrong_type_payload_or_position(
    api: Api, document: Json, change: Json
) -> None:
    _refuse_train(api)
    event = api.get(f"{TRAIN}/history?type=GroupAttempted")["items"][0]["event"]
    assert _schema_errors(document, "Envelope", event) == []
    assert _schema_errors(document, "Envelope", event | change) != []


@pytest.mark.slow
def test_history_why_and_report_responses_validate_against_schemas(api: Api, document: Json) -> None:
    _refuse_train(api)
    answers = {
        f"{TRAIN}/history": "LogPage",
        f"{TRAIN}/history?view=story": "StoryPage",
        f"{TRAIN}/why?level=0": "Brief",
        f"{TRAIN}/why?level=3": "Explanation",
        f"{GANGER_V1}/why": "UnstartedJobs",
        f"{GANGER_V1}/report?by=job": "Report",
        f"{GANGER_V1}/log/1": "Entry",
    }
    assert [
        fault for path, name in answers.items() for fault in _schema_errors(document, name, api.get(path))
    ] == []


def test_gpu_policy_config_response_validates_against_the_schema(api: Api, document: Json) -> None:
    sent = api.client.put(f"{GANGER_V1}/config", json={"ganger": {"policy": "gpu"}}).json()
    assert _schema_errors(document, "Configuration", sent) == []


# Unions and errors

_OF_UNIONS = {
    f"{GANGER_V1}/namespaces/{{namespace}}/{{kind}}/{{name}}/history": {
        f"{TRAIN}/history?{view}{types}": name
        for view, name in (("", "LogPage"), ("view=story&", "StoryPage"), ("view=entries&", "EntryPage"))
        for types in ("", "type=PodEvicted")
    },
    f"{GANGER_V1}/namespaces/{{namespace}}/{{kind}}/{{name}}/why": {
        f"{TRAIN}/why?level=0": "Brief",
        f"{TRAIN}/why?level=1": "Explanation",
    },
    f"{GANGER_V1}/rejections": {
        f"{GANGER_V1}/rejections?namespace={namespace}{by}": name
        for by, name in (("", "RejectionPage"), ("&by=gang", "RejectionCounts"))
        for namespace in ("default", "empty")
    },
}


@pytest.mark.slow
def test_each_answer_of_a_union_is_valid_only_as_the_schema_that_it_names(api: Api, document: Json) -> None:
    _refuse_train(api)
    for route, answers in _OF_UNIONS.items():
        union = document["paths"][route]["get"]["responses"]["200"]["content"]["application/json"]["schema"]
        members = [each["$ref"].rpartition("/")[2] for each in union["oneOf"]]
        for path, name in answers.items():
            answer = api.get(path)
            assert [each for each in members if not _schema_errors(document, each, answer)] == [name], path
            tag = answer[union["discriminator"]["propertyName"]]
            assert union["discriminator"]["mapping"][tag] == f"#/components/schemas/{name}"


def test_every_union_of_objects_has_a_discriminator(document: Json) -> None:
    """A hidden payload needs none: it has no field, and the other member of its union requires one."""
    for schema in _objects_in(document):
        members = [*schema.get("anyOf", ()), *schema.get("oneOf", ())]
        named = [each["$ref"] for each in members if "$ref" in each and "HiddenPayload" not in each["$ref"]]
        if len(named) > 1:
            assert list(schema["discriminator"]["mapping"].values()) == named


@pytest.mark.slow
def test_every_route_declares_401_and_503_if_it_needs_a_token(
    api: Api, document: Json, tmp_path: Path
) -> None:
    require_tokens(api, tmp_path, root={"namespaces": ["*"]})
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            reply = api.client.request(method, re.sub(r"{\w+}", "a", path))
            is_guarded = reply.status_code == 401
            assert is_guarded == ("401" in operation["responses"]), path
            assert "503" in operation["responses"] or not is_guarded, path
    assert _schema_errors(document, "Status", api.client.get(TRAIN + "/history").json()) == []
    assert "503" in document["paths"]["/readyz"]["get"]["responses"]


# Objects


def test_requests_and_responses_for_groups_pods_and_nodes_have_types(api: Api, document: Json) -> None:
    modelled = r"/(podgroups|compositepodgroups|workloads|pods|nodes)$"
    paths = {path: each for path, each in document["paths"].items() if re.search(modelled, path)}
    collections = {path: each for path, each in paths.items() if "post" in each}
    assert len(collections) == 11
    for number, (path, operations) in enumerate(collections.items()):
        body = operations["post"]["requestBody"]["content"]["application/json"]
        name = body["schema"]["$ref"].rpartition("/")[2]
        assert document["components"]["schemas"][name]["examples"]
        of_item = document["paths"][f"{path}/{{name}}"]
        assert of_item["put"]["requestBody"] == operations["post"]["requestBody"]
        for operation in (operations["post"], of_item["get"], of_item["put"], of_item["patch"]):
            assert f"schemas/{name}'" in str(operation["responses"]), path
        assert f"schemas/{name}List'" in str(operations["get"]["responses"])

        place = path.format(namespace="default")
        (created,) = api.post(place, body["example"] | {"metadata": {"name": f"o{number}"}})
        assert _schema_errors(document, name, created) == []
        assert _schema_errors(document, f"{name}List", api.get(f"{place}?limit=1")) == []


def test_no_model_takes_the_name_of_another_schema() -> None:
    others = response_schemas() | request_body_schema(WhatIfRequest)["$defs"]
    assert object_schemas().keys() & others.keys() == set()


# Descriptions


def test_no_field_or_parameter_is_deprecated(document: Json) -> None:
    assert [each for each in _objects_in(document) if each.get("deprecated") is True] == []


def _objects_in(value: Any) -> Iterator[Json]:
    if isinstance(value, dict):
        yield value
    if isinstance(value, dict | list):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from _objects_in(inner)


def _reachable(document: Json, start: Any) -> Json:
    """The schemas to which the references in `start` lead, by name."""
    found: Json = {}
    waiting = [start]
    while waiting:
        for name in set(re.findall(r"#/components/schemas/(\w+)", str(waiting.pop()))) - found.keys():
            found[name] = document["components"]["schemas"][name]
            waiting.append(found[name])
    return found


def test_every_field_of_history_why_and_report_is_described(document: Json) -> None:
    paths = document["paths"].items()
    answers = [each["get"]["responses"] for path, each in paths if re.search("/(history|why|report)$", path)]
    schemas = _reachable(document, answers)
    assert {"GroupAttempted", "StoryItem", "Explanation", "UnstartedJob", "WaitHours"} <= schemas.keys()
    without = [
        f"{name}.{field}"
        for name, schema in schemas.items()
        for part in _objects_in(schema)
        for field, described in part.get("properties", {}).items()
        if not described.get("description")
    ]
    assert without == [], "Write a docstring below each of these fields."


def test_schema_descriptions_use_json_spellings_of_names_and_null(document: Json) -> None:
    schemas = document["components"]["schemas"]
    agrees = schemas["Explanation"]["properties"]["agrees"]["description"]
    assert "`notJudged`" in agrees
    assert "null if" in agrees
    assert "\n- `wouldBlock`: The job has not come so far." in schemas["Effect"]["description"]


# Names


def test_the_released_operation_ids_and_schema_names_stay(document: Json) -> None:
    ids = {each["operationId"] for operations in document["paths"].values() for each in operations.values()}
    assert set(RELEASED["operationIds"]) - ids == set()
    assert set(RELEASED["schemas"]) - document["components"]["schemas"].keys() == set()


def test_event_payload_schema_gets_a_suffix_if_a_response_has_its_name(document: Json) -> None:
    assert "until" in _reachable(document, "#/components/schemas/Timeline")["NodesHeld"]["properties"]
    of_event = _reachable(document, "#/components/schemas/NodesHeldEvent")
    assert "room" in of_event["NodesHeldPayload"]["properties"]
    assert "NodesHeld" not in of_event


# A generated client


def test_no_array_schema_has_a_boolean_as_its_items(document: Json) -> None:
    """openapi-python-client refuses a whole document with such a schema."""
    assert [each for each in _objects_in(document) if isinstance(each.get("items"), bool)] == []


def test_each_media_type_of_a_patch_has_an_object_schema_with_a_name(document: Json) -> None:
    """Otherwise openapi-python-client drops a media type, or writes a function that raises TypeError."""
    content = document["paths"]["/api/v1/nodes/{name}"]["patch"]["requestBody"]["content"]
    schemas = _reachable(document, content)
    assert [each["type"] for each in schemas.values()] == ["object"] * len(content)


@pytest.fixture(scope="module")
def models(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ModuleType]:
    """The module that a generator of clients makes of the document."""
    file = tmp_path_factory.mktemp("client") / "generated_models.py"
    with closing(open_store(file.with_name("ganger.db"), create=True, durable=False)) as store:
        api = Api(store)
        with closing(api.clusters):
            document = api.get("/openapi.json")
    generate(
        json.dumps(document),
        input_file_type=InputFileType.OpenAPI,
        output=file,
        output_model_type=DataModelType.PydanticV2BaseModel,
        # The options of docs/reference/api.md. Without them, the generator writes what mypy refuses.
        use_annotated=True,
        field_constraints=True,
        set_default_enum_member=True,
        formatters=[],
    )
    with pytest.MonkeyPatch.context() as patch:
        yield _imported(file, patch)


def _imported(file: Path, monkeypatch: pytest.MonkeyPatch) -> ModuleType:
    spec = importlib.util.spec_from_file_location(file.stem, file)
    models = importlib.util.module_from_spec(spec)
    monkeypatch.setitem(sys.modules, file.stem, models)  # pydantic resolves annotations there
    spec.loader.exec_module(models)
    return models


@pytest.mark.slow
def test_a_generated_client_reads_an_attempt_with_its_types(api: Api, models: ModuleType) -> None:
    _refuse_train(api)

    page = models.LogPage.model_validate_json(api.client.get(f"{TRAIN}/history").content)

    event = page.items[-1].event.root
    assert isinstance(event, models.GroupAttemptedEvent)
    attempt = event.payload
    assert isinstance(attempt, models.GroupAttempted)
    assert (attempt.entity, attempt.outcome) == ("PodGroup/default/train", "unschedulable")
    assert attempt.lean is False  # the line leaves it out, so this is the default of the schema
    (group,) = attempt.groups
    assert isinstance(group, models.GroupFinding)
    assert (group.minimum, group.placed) == (3, 2)
    assert {each.name: each.asked for each in attempt.shapes[0].resources}["nvidia.com/gpu"] == 2

    for each in _drafts_of_all_types(is_full=True):
        line = event.model_dump(mode="json") | {"type": each.type, "payload": json.loads(each.payload)}
        payload = models.Envelope.model_validate(line).root.payload
        assert type(payload).__name__.removesuffix("Payload") == each.type


@pytest.mark.slow
def test_a_generated_client_creates_a_gang_and_a_tree_and_mypy_accepts_it(
    api: Api, models: ModuleType, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shutil.copy(models.__file__, tmp_path)
    file = Path(shutil.copy(DATA / "generated_client" / "program.py", tmp_path))
    program, client = _imported(file, monkeypatch), api.client

    program.create_node(client)
    created = program.create_gang(client, "train", 2)
    api.settle()
    program.create_tree(client, "serve", {"prefill": 1, "decode": 2})
    api.settle()

    assert isinstance(created.spec.schedulingPolicy.gang, models.GangSchedulingPolicy)
    assert program.outcomes(client, "podgroups", "train") == ["scheduled"]
    assert program.outcomes(client, "compositepodgroups", "serve") == ["unschedulable"]
    assert program.nodes_of_pods(client) == [None, None, None, "n1", "n1"]
    assert list(program.conditions(client, "train").values()) == ["True"]

    wrong = "import generated_models as m\nm.GangSchedulingPolicy(minCount='2')\n"
    (tmp_path / "wrong.py").write_text(wrong)
    mypy = [sys.executable, "-m", "mypy", "--strict", "--no-error-summary", "program.py", "wrong.py"]
    checked = subprocess.run(mypy, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert [line.partition(": ")[0] for line in checked.stdout.splitlines()] == ["wrong.py:2"], checked.stdout
