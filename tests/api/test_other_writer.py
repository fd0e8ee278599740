"""A server answers with what another process has appended, whichever request comes first."""

import pytest

from ganger.store.chain import EMPTY_HEAD
from ganger.store.engine import Store
from ganger.worker.cluster import Cluster
from support.objects.build import group, node, pod
from support.running.advising import Advising, refused
from support.running.api_world import GANGER_V1, Api

PAGES = ("", "/decisions", "/pods", "/find?object=late", "/namespaces/default/podgroups/late", "/nodes/late")


def _urls(api: Api) -> list[str]:
    """The pages, and all routes of objects and questions in OpenAPI."""
    values = {"namespace": "default", "name": "late", "position": 1, "group": "policy", "version": "v1"}
    return [
        *(f"/ui{page}" for page in PAGES),
        f"{GANGER_V1}/diff?from=1",
        f"{GANGER_V1}/timeline?object=PodGroup/default/late",
        f"{GANGER_V1}/namespaces/default/pods/late/why?at={api.served.cluster.log.head().position}",
        *(
            route.format(kind="pods" if "{namespace}" in route else "nodes", **values)
            for route, operations in api.app.openapi()["paths"].items()
            if "get" in operations and route.startswith(("/api", GANGER_V1))
        ),
    ]


@pytest.mark.parametrize("known", [0, 1], ids=["from an empty log", "from the first event"])
@pytest.mark.parametrize("observed", [True, False], ids=["recorded", "simulated"])
@pytest.mark.slow(ci_one_in=3)
def test_every_route_reflects_events_appended_by_another_process(
    api: Api, sqlite_store: Store, observed: bool, known: int
) -> None:
    member = pod("late", cpu="100", group="late")
    if observed:
        Advising(sqlite_store, node("late"), group("late", 1)).see(refused(member), refused(pod("fits")))
    else:
        writer = Cluster.open(sqlite_store, "default", clock=api.clock)
        writer.apply([node("late")])
        writer.apply([group("late", 1), member])
    cluster, behind = api.served.cluster, []
    for url in _urls(api):
        cluster._current.replace(cluster.state_at(known))
        cluster.log.seen.head = EMPTY_HEAD  # or the server would know that it is behind
        first = api.client.get(url)
        assert first.status_code < 500, url
        cluster.refresh()
        if first.text != api.client.get(url).text:
            behind.append(url)
    assert behind == []


@pytest.mark.parametrize("route", [f"{GANGER_V1}/%s/why", f"{GANGER_V1}/%s/history", "/ui/%s"])
def test_first_request_finds_a_job_that_another_process_has_just_recorded(
    api: Api, sqlite_store: Store, route: str
) -> None:
    recorder, member = Advising(sqlite_store, node("n")), pod("late-0", cpu="100")
    api.served.cluster.refresh()
    owner = {"apiVersion": "batch/v1", "kind": "Job", "name": "late", "uid": "late", "controller": True}
    member["metadata"]["ownerReferences"] = [owner]
    recorder.see(refused(member))
    reply = api.client.get(route % "namespaces/default/jobs/late")
    assert reply.status_code == 200, reply.text
    assert "late-0" in reply.text
