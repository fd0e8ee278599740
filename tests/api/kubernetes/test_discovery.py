from typing import Any

import pytest

from support.running.api_world import Api


def test_discovery_lists_api_groups_with_first_version_preferred(api: Api) -> None:
    assert api.get("/api")["versions"] == ["v1"]
    groups = {each["name"]: each for each in api.get("/apis")["groups"]}
    assert {name: [each["version"] for each in group["versions"]] for name, group in groups.items()} == {
        "scheduling.k8s.io": ["v1", "v1beta1", "v1alpha3", "v1alpha2", "v1alpha1"],
        "policy": ["v1"],
        "storage.k8s.io": ["v1"],
        "resource.k8s.io": ["v1"],
        "events.k8s.io": ["v1"],
    }
    for name, group in groups.items():
        assert group["preferredVersion"] == group["versions"][0]
        assert api.get(f"/apis/{name}") == {"kind": "APIGroup", "apiVersion": "v1"} | group


@pytest.mark.parametrize(
    ("path", "names"),
    [
        pytest.param(
            "/api/v1",
            "nodes nodes/status namespaces pods pods/status persistentvolumes persistentvolumes/status "
            "persistentvolumeclaims persistentvolumeclaims/status events",
            id="core",
        ),
        pytest.param("/apis/scheduling.k8s.io/v1", "priorityclasses", id="v1"),
        pytest.param(
            "/apis/scheduling.k8s.io/v1beta1", "podgroups compositepodgroups workloads", id="v1beta1"
        ),
        pytest.param(
            "/apis/scheduling.k8s.io/v1alpha3", "podgroups compositepodgroups workloads", id="v1alpha3"
        ),
        pytest.param("/apis/policy/v1", "poddisruptionbudgets poddisruptionbudgets/status", id="policy"),
        pytest.param("/apis/events.k8s.io/v1", "events", id="events"),
    ],
)
def test_each_group_version_lists_its_resources(api: Api, path: str, names: str) -> None:
    found = api.get(path)
    assert found["groupVersion"] == path.removeprefix("/apis/").removeprefix("/api/")
    assert " ".join(each["name"] for each in found["resources"]) == names


def test_every_verb_advertised_in_discovery_has_a_route(api: Api) -> None:
    documented: dict[str, Any] = api.app.openapi()["paths"]
    methods = {"create": "post", "delete": "delete", "get": "get", "list": "get", "patch": "patch"}
    methods |= {"deletecollection": "delete", "update": "put", "watch": "get"}
    roots = ["/api/v1"]
    for group in api.get("/apis")["groups"]:
        roots += [f"/apis/{each['groupVersion']}" for each in group["versions"]]
    for root in roots:
        for resource in api.get(root)["resources"]:
            name, _, part = resource["name"].partition("/")
            place = f"{root}/namespaces/{{namespace}}" if resource["namespaced"] else root
            for verb in resource["verbs"]:
                path = f"{place}/{name}"
                if part:
                    path += f"/{{name}}/{part}"
                elif verb not in ("create", "deletecollection", "list", "watch"):
                    path += "/{name}"
                assert methods[verb] in documented[path], (verb, path)


@pytest.mark.parametrize("path", ["/version", "/api", "/apis", "/api/v1", "/apis/policy", "/apis/policy/v1"])
def test_discovery_paths_ignore_a_trailing_slash(api: Api, path: str) -> None:
    assert api.get(f"{path}/") == api.get(path)
    assert api.get(f"/clusters/default{path}/") == api.get(path)


def test_version_route_reports_kubernetes_1_37_with_ganger_suffix(api: Api) -> None:
    version = api.get("/version")
    assert (version["major"], version["minor"]) == ("1", "37")
    assert version["gitVersion"].startswith("v1.37.0+ganger-")


def test_openapi_v3_has_the_same_kinds_and_verbs_as_discovery(api: Api) -> None:
    found = api.get("/openapi/v3")["paths"]
    resources = {path: api.get(f"/{path}")["resources"] for path in found}
    assert sorted(found) == [
        "api/v1",
        "apis/events.k8s.io/v1",
        "apis/policy/v1",
        "apis/resource.k8s.io/v1",
        "apis/scheduling.k8s.io/v1",
        "apis/scheduling.k8s.io/v1alpha1",
        "apis/scheduling.k8s.io/v1alpha2",
        "apis/scheduling.k8s.io/v1alpha3",
        "apis/scheduling.k8s.io/v1beta1",
        "apis/storage.k8s.io/v1",
    ]
    for path, where in found.items():
        document = api.get(where["serverRelativeURL"])
        kinds = {
            (operation["x-kubernetes-group-version-kind"]["kind"], operation["x-kubernetes-action"])
            for operations in document["paths"].values()
            for operation in operations.values()
        }
        assert kinds == {
            (each["kind"], verb)
            for each in resources[path]
            if "/" not in each["name"]
            for verb in each["verbs"]
            if verb != "watch"
        }
        for operations in document["paths"].values():
            if patch := operations.get("patch"):
                names = {each["name"] for each in patch["parameters"]}
                assert {"dryRun", "fieldValidation"} <= names
    assert api.refused("GET", "/openapi/v3/apis/apps/v1")[0] == 404


def test_openapi_v2_has_the_same_paths_and_schemas_as_v3(api: Api) -> None:
    older = api.get("/openapi/v2")
    newer = [api.get(where["serverRelativeURL"]) for where in api.get("/openapi/v3")["paths"].values()]
    assert older["swagger"] == "2.0"
    assert set(older["paths"]) == {path for each in newer for path in each["paths"]}
    assert set(older["definitions"]) == {name for each in newer for name in each["components"]["schemas"]}
    patch = older["paths"]["/api/v1/nodes/{name}"]["patch"]
    assert patch["consumes"] == ["application/json-patch+json", "application/merge-patch+json"]
    assert {"name": "fieldValidation", "in": "query", "type": "string"} in patch["parameters"]


def test_openapi_request_for_another_format_returns_406(api: Api) -> None:
    assert api.refused("GET", "/openapi/v2", headers={"Accept": "application/yaml"}) == (
        406,
        "NotAcceptable",
        "only the following media types are accepted: application/json",
    )
