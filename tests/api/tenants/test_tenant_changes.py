"""A tenant learns which change stops its job, but nothing more about another namespace."""

import pytest

from ganger.domain.kube.times import SECOND
from ganger.testing.manifests import group, node, pod
from ganger.worker.cycle_worker import Worker
from support.objects.services import replica
from support.running.api_world import GANGER_V1
from support.running.tokens import bearer, require_tokens

GANG = "namespaces/lab/podgroups/nightly"
WHY = f"{GANGER_V1}/{GANG}/why"
VIEWS = (
    WHY,
    f"{GANGER_V1}/{GANG}/history?view=story",
    f"/ui/{GANG}",
    f"{GANGER_V1}/changes?all=true",
    "/ui/changes?all=true",
)


def submit_gang_after(api, tmp_path, change):
    require_tokens(api, tmp_path, ada={"namespaces": ["lab"]}, root={"namespaces": ["*"]})
    gang = [group("nightly", 1, namespace="lab"), pod("nightly-0", namespace="lab", gpu=8, group="nightly")]
    cluster = api.served.requests.cluster
    for manifests in ([node("n1", gpu=8)], change, gang):
        cluster.apply(manifests, actor="user:mei")
        Worker(cluster).advance(api.clock, api.clock.now() + 3600 * SECOND)


def test_tenant_sees_the_change_of_a_node(api, tmp_path):
    submit_gang_after(api, tmp_path, [node("n1", gpu=8) | {"spec": {"unschedulable": True}}])
    assert api.get(WHY, **bearer("ada"))["changes"] == api.get(WHY, **bearer("root"))["changes"]
    for url in VIEWS:
        assert "node n1 was cordoned" in api.client.get(url, headers=bearer("ada")).text, url


@pytest.mark.slow
def test_tenant_does_not_learn_which_service_of_another_namespace_grew(api, tmp_path):
    submit_gang_after(api, tmp_path, replica("zzpod", namespace="zzteam"))
    (whole,) = api.get(WHY, **bearer("root"))["changes"]
    (shown,) = api.get(WHY, **bearer("ada"))["changes"]
    assert "/zzteam/web" in whole["object"]
    assert {name for name, value in shown.items() if value} == {"time", "action", "text", "summary", "tested"}
    for url in VIEWS:
        text = api.client.get(url, headers=bearer("ada")).text
        assert "in another namespace got more Pods" in text, url
        for secret in ("zzteam", "zzpod", f"/log/{whole['position']}", "(position"):
            assert secret not in text, url
    for url in (f"{GANGER_V1}/changes?position=", "/ui/changes/"):
        assert api.client.get(f"{url}{whole['position']}", headers=bearer("ada")).status_code == 404


@pytest.mark.slow
def test_tenant_sees_only_its_own_victims_and_is_told_so(api, tmp_path):
    cordoned = node("n1", gpu=8) | {"spec": {"unschedulable": True}}
    submit_gang_after(api, tmp_path, [cordoned, pod("zzpod", namespace="zzteam", gpu=8)])
    for url in (f"{GANGER_V1}/changes", f"{GANGER_V1}/changes?position=2", "/ui/changes", "/ui/changes/2"):
        assert "zzteam/zzpod" in api.client.get(url, headers=bearer("root")).text, url
        text = api.client.get(url, headers=bearer("ada")).text
        assert "lab/nightly" in text, url
        assert "only the jobs of the namespaces" in text, url
        assert "zz" not in text, url
