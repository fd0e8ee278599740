"""A server that lacks a route or a field gets one message, which names its version and the command's."""

import json
from contextlib import closing, contextmanager

import pytest
from starlette.responses import JSONResponse, PlainTextResponse

from ganger.api.clusters import Clusters
from ganger.domain.scheduler_version import VERSION
from support.objects.build import node, pod
from support.running.api_world import application
from support.running.threaded_server import listening

OLD_VERSION = JSONResponse({"gitVersion": "v1.37.0+ganger-0.4.0"})


@pytest.fixture
def server(memory_cluster):
    """Return a function that serves the cluster as 0.4.0, with `changed` in front of each other route."""
    memory_cluster.cluster.apply([node("spare"), pod("large", gpu=99)])

    @contextmanager
    def serve(changed, version=OLD_VERSION):
        clusters = Clusters(memory_cluster.store, "default", clock=lambda: memory_cluster.clock, work=False)
        app = application(clusters, "remote")

        async def other_release(scope, receive, send):
            if scope["path"] == "/version":
                await version(scope, receive, send)
            else:
                await changed(app, scope, receive, send)

        with closing(clusters), listening(other_release) as url:
            yield url

    return serve


def without_route(ending):
    async def changed(app, scope, receive, send):
        path = "/ganger/v1/unknown" if scope["path"].endswith(ending) else scope["path"]
        await app(scope | {"path": path}, receive, send)

    return changed


def without_field(field):
    async def changed(app, scope, receive, send):
        messages = []

        async def keep(message):
            messages.append(message)

        await app(scope, receive, keep)
        answer = json.loads(b"".join(each.get("body", b"") for each in messages))
        for part in (answer, *answer.get("items", ())):
            part.pop(field, None)
        await JSONResponse(answer, messages[0]["status"])(scope, receive, send)

    return changed


def refusing(ending, message):
    async def changed(app, scope, receive, send):
        refusal = JSONResponse({"reason": "BadRequest", "message": message}, 400)
        await (refusal if scope["path"].endswith(ending) else app)(scope, receive, send)

    return changed


@pytest.mark.parametrize(
    ("line", "changed", "difference"),
    [
        ("why pod/large", without_route("/find"), "it has no route /ganger/v1/find"),
        ("quota", without_route("/quota"), "it has no route /ganger/v1/quota"),
        ("queue --at 10:15", without_route("/ganger/v1"), "it has no route /ganger/v1."),
        ("why pod/large", without_field("headline"), "`headline`"),
        ("why -A", without_field("outlook"), "`outlook`"),
        ("report", without_field("stopsInWindow"), "`stopsInWindow`"),
        ("changes", without_field("progress"), "`progress`"),
        ("whatif --cordon spare", refusing("/whatif", "crds: unknown field"), "has no field crds"),
        ("timeline", refusing("/timeline", "points: unknown parameter: use to"), "has no parameter points"),
        ("history pod/large", refusing("/history", 'view: Invalid value: "entries"'), "no view entries"),
    ],
)
def test_missing_route_or_field_names_both_versions(ganger, server, line, changed, difference):
    with server(changed) as url:
        message = ganger.error(*line.split(), "--server", url)
    assert f"this command is ganger {VERSION}, and the server {url} runs ganger 0.4.0: " in message
    assert difference in message


@pytest.mark.parametrize(
    "version",
    [JSONResponse({"gitVersion": "v1.37.2"}), PlainTextResponse("hello"), PlainTextResponse("no", 404)],
)
def test_server_that_names_no_version_of_ganger_gets_advice_on_the_url(ganger, server, version):
    with server(without_route("/quota"), version) as url:
        message = ganger.error("quota", "--server", url)
    assert "no version of ganger: it has no route /ganger/v1/quota. Check the URL" in message


def test_mistakes_of_the_user_are_not_blamed_on_the_version(ganger, server):
    with server(refusing("/config", "profile: unknown field")) as url:
        assert "profile: unknown field" in ganger.error("config", "show", "--server", url)
        assert "runs ganger" not in ganger.error("why", "pod/absent", "--server", url)
        assert ganger("queue", "--server", url).code == 0
