"""The example bodies in the OpenAPI document."""

from support.running.api_world import GROUPS, NODES, PODS, Api


def examples_of(api: Api) -> dict[str, dict[str, object]]:
    """Return the examples by the paths that take them."""
    return {
        path.format(namespace="default"): body["example"]
        for path, operations in api.get("/openapi.json")["paths"].items()
        for body in operations.get("post", {}).get("requestBody", {}).get("content", {}).values()
        if "example" in body
    }


def test_each_openapi_example_body_is_accepted_without_a_warning(api: Api) -> None:
    examples = examples_of(api)
    assert {NODES, GROUPS, PODS} <= examples.keys()
    for path, example in examples.items():
        reply = api.client.post(f"{path}?dryRun=All&fieldValidation=Strict", json=example)
        assert (reply.status_code, reply.headers.get("warning")) == (201, None), reply.text


def test_posting_the_openapi_examples_creates_a_gang_that_is_bound(api: Api) -> None:
    examples = examples_of(api)
    for path in (NODES, GROUPS, PODS, PODS):
        api.post(path, examples[path])
    api.settle()
    assert [each["spec"].get("nodeName") for each in api.get(PODS)["items"]] == ["gpu-1", "gpu-1"]
