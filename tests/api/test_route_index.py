"""`GET /ganger/v1` lists ganger's own routes."""

from support.objects.build import pod
from support.running.api_world import GANGER_V1, PODS, Api


def test_the_index_lists_what_the_openapi_document_has(api: Api) -> None:
    documented = {
        (method.upper(), path): [
            each["name"] for each in operation.get("parameters", ()) if each["in"] == "query"
        ]
        for path, operations in api.get("/openapi.json")["paths"].items()
        for method, operation in operations.items()
        if path.startswith(GANGER_V1)
    }
    listed = {(each["method"], each["path"]): each["parameters"] for each in api.get(GANGER_V1)["routes"]}
    assert listed == documented


def test_the_index_has_the_time_of_an_existing_cluster(api: Api) -> None:
    api.post(PODS, pod("a"))
    assert api.get(f"{GANGER_V1}/")["time"] == api.get(f"{GANGER_V1}/queue")["time"]
    assert api.get(f"/clusters/new{GANGER_V1}")["time"] is None
