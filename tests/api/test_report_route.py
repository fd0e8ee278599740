"""What the route of reports gives to a tenant, and what it refuses."""

import pytest

from ganger.domain.kube.times import SECOND
from support.objects.build import node, pod
from support.running.api_world import GANGER_V1
from support.running.tokens import bearer, require_tokens

REPORT = f"{GANGER_V1}/report"


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("by", ["namespace", "queue", "size", "model", "label=team", "job"])
def test_report_for_a_tenant_counts_only_its_own_jobs(api, tmp_path, by):
    require_tokens(api, tmp_path, ada={"namespaces": ["default"]}, root={"namespaces": ["*"]})
    theirs = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "zz"}}
    pods = pod("zzrun", namespace="zz", gpu=5), pod("run", gpu=1), pod("large", gpu=8)
    api.served.requests.cluster.apply([node("n", gpu=8), theirs, *pods])
    api.settle()
    api.clock.advance_to(api.clock.now() + 3600 * SECOND)

    own = api.get(f"{REPORT}?by={by}", **bearer("ada"))

    hours = [round(own["gpuHours"][each]) for each in ("allocatable", "allocated", "idleWhileJobsWaited")]
    assert (hours, own["total"]["jobs"]) == ([8, 1, 2], 2)
    assert own.pop("notes") == ["The report has only the namespaces in which you may list Pods."]
    assert api.get(f"{REPORT}?by={by}&namespace=default", **bearer("root")) == {**own, "notes": []}
    assert api.get(f"{REPORT}?by={by}", **bearer("root"))["total"]["jobs"] == 3
    assert api.client.get(f"{REPORT}?namespace=zz", headers=bearer("ada")).status_code == 403


@pytest.mark.parametrize(
    "query", ["by=team", "by=label=", "since=soon", "until=x", "since=-1h&until=-2h", "at=soon"]
)
def test_invalid_report_query_returns_400_naming_the_parameter(api, query):
    reply = api.client.get(f"{REPORT}?{query}")
    assert (reply.status_code, reply.json()["message"].partition(":")[0]) == (400, query.partition("=")[0])
