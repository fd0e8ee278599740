"""Advice and disagreements over HTTP."""

from ganger.store.engine import Store
from support.objects.build import node, pod
from support.running.advising import Advising, refused
from support.running.api_world import Api


def test_routes_and_pages_show_advice(sqlite_store: Store, api: Api) -> None:
    record = Advising(sqlite_store, node("n1"))
    record.see(refused(pod("small")), refused(pod("big", cpu="9")))
    api.served.cluster.refresh()
    attempts = api.get("/ganger/v1/attempts")["items"]
    assert [each["event"]["payload"]["outcome"] for each in attempts] == ["unschedulable", "wouldStart"]
    assert api.get("/ganger/v1/attempts?outcome=wouldStart")["items"] == attempts[1:]
    assert api.get(f"/ganger/v1/attempts/{record.cluster.position - 1}")["decided"] == []
    assert "ganger finds: 1 Pod fits on n1" in api.client.get("/ui/decisions").text
    assert "ganger finds: Insufficient cpu" in api.client.get("/ui/decisions?object=pod/big").text
    assert "ganger finds: Insufficient cpu" not in api.client.get("/ui/decisions").text
    (found,) = api.get("/ganger/v1/disagreements?since=-1h")["items"]
    assert [each["metadata"]["name"] for each in found["manifests"]] == ["n1", "small"]
    assert api.refused("GET", "/ganger/v1/disagreements?since=soon")[0] == 400
