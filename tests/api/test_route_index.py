"""`GET /ganger/v1`, and the nearest route for an unknown path."""

import pytest

from support.objects.build import pod
from support.running.api_world import GANGER_V1, PODS, Api

GANG = "namespaces/ml/podgroups/train"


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


@pytest.mark.parametrize(
    ("path", "meant"),
    [
        ("/ganger/v1/rejection", "/ganger/v1/rejections"),
        ("/ganger/v2/queue", "/ganger/v1/queue"),
        ("/rejections", "/ganger/v1/rejections"),
        ("/ganger", "/ganger/v1"),
        ("/health", "/healthz"),
        ("/clusters/b/ganger/v1/qeue", "/clusters/b/ganger/v1/queue"),
        (f"/ganger/v1/{GANG}/histroy", f"/ganger/v1/{GANG}/history"),
        (f"/ganger/v1/{GANG}", f"/ganger/v1/{GANG}/why"),
        (f"/apis/scheduling.k8s.io/v1beta1/{GANG}/history", f"/ganger/v1/{GANG}/history"),
        ("/ganger/v1/history/train", "/ganger/v1/namespaces/{namespace}/{kind}/{name}/history"),
    ],
)
def test_an_unknown_path_names_the_nearest_route(api: Api, path: str, meant: str) -> None:
    answer = api.client.get(path)
    assert answer.status_code == 404
    assert answer.json()["message"].endswith(f"; did you mean {meant}?")


def test_a_path_that_is_near_no_route_gets_no_guess(api: Api) -> None:
    assert api.client.get(f"{GANGER_V1}/zzz").json()["message"].endswith("/ganger/v1 lists the routes")
    for path in ("/api/v1/services", "/api/v2", "/favicon.ico"):
        assert api.client.get(path).json()["message"].endswith("the requested resource")
