"""No Pod is bound alone, or with too low a minimum, because the watch of another kind is late."""

import time

import pytest

from ganger.record.change_sorter import REORDER_DELAY_S
from ganger.testing.manifests import group, node, pod
from support.api_servers.real_api_server import needs_assets, needs_pod_groups, wait_until
from support.real_cluster.cluster import node_of, shared_cluster
from tests.schedule.test_gangs_of_kueue import KUEUE, owned_by, workload
from tests.schedule.test_kueue_on_a_real_server import CRD, WORKLOADS
from tests.schedule.test_whole_gangs_on_a_real_server import VOLCANO_CRD, VOLCANO_GROUPS

pytestmark = needs_assets

LATE_S = 4 * REORDER_DELAY_S
JOBS = "/apis/batch/v1/namespaces/default/jobs"
MERGE = {"Content-Type": "application/merge-patch+json"}


@pytest.fixture(scope="module")
def scheduled(tmp_path_factory):
    with shared_cluster(tmp_path_factory.mktemp("late")) as cluster:
        for definition, path in ((CRD, WORKLOADS), (VOLCANO_CRD, VOLCANO_GROUPS)):
            cluster.client.post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", json=definition)
            wait_until(lambda path=path: cluster.client.get(path).is_success, "the CRD is served")
        cluster.create(node("n", gpu=8))
        with cluster.behind_a_gateway() as gateway, cluster.ganger(str(cluster.folder / "ganger.db")):
            yield cluster, gateway
        assert "Traceback" not in cluster.notes()


@pytest.fixture
def cluster(scheduled):
    cluster, gateway = scheduled
    wait_for_the_scheduler(cluster, "first")
    yield cluster
    gateway.watch_delays_s.clear()
    for path in (WORKLOADS, VOLCANO_GROUPS):
        cluster.client.delete(path).raise_for_status()
    cluster.clear(keep_nodes=True)


@pytest.fixture
def delay_watch(scheduled):
    return lambda plural: scheduled[1].watch_delays_s.update({plural: LATE_S})


def wait_for_the_scheduler(cluster, name):
    """Return once a further Pod is bound, so that the scheduler has seen all earlier Pods."""
    cluster.create(pod(name, schedulerName="ganger"))
    cluster.wait_for(lambda pods: node_of(pods[name]), f"{name} is bound")


def assert_gang_needs_three(cluster, owner=None, **fields):
    members = [pod(f"member-{number}", gpu=1, schedulerName="ganger", **fields) for number in range(3)]
    for member in members:
        member["metadata"] |= owned_by(owner) if owner else {}
    cluster.create(*members[:2])
    wait_for_the_scheduler(cluster, "second")
    time.sleep(LATE_S)
    assert sorted(name for name, each in cluster.objects("Pod").items() if node_of(each)) == [
        "first",
        "second",
    ]

    cluster.create(members[2])
    cluster.wait_for(lambda pods: all(map(node_of, pods.values())), "the gang is bound")


def create_volcano_group(cluster, minimum):
    made = {"apiVersion": "scheduling.volcano.sh/v1beta1", "kind": "PodGroup", "metadata": {"name": "g"}}
    cluster.client.post(VOLCANO_GROUPS, json=made | {"spec": {"minMember": minimum}}).raise_for_status()


def raise_volcano_minimum(cluster):
    change = {"spec": {"minMember": 3}}
    cluster.client.patch(f"{VOLCANO_GROUPS}/g", json=change, headers=MERGE).raise_for_status()


def create_native_group(cluster, minimum):
    cluster.create(group("g", minimum))


def raise_native_minimum(cluster):
    cluster.patch("PodGroup", "g", {"spec": {"schedulingPolicy": {"gang": {"minCount": 3}}}})


GROUPS = pytest.mark.parametrize(
    ("create_group", "raise_minimum", "naming"),
    [
        pytest.param(
            create_volcano_group,
            raise_volcano_minimum,
            {"annotations": {"scheduling.k8s.io/group-name": "g"}},
            id="Volcano",
        ),
        pytest.param(
            create_native_group, raise_native_minimum, {"group": "g"}, id="native", marks=needs_pod_groups
        ),
    ],
)


@GROUPS
def test_pods_wait_for_their_late_group(cluster, delay_watch, create_group, raise_minimum, naming):
    delay_watch("podgroups")
    create_group(cluster, 3)

    assert_gang_needs_three(cluster, **naming)


@GROUPS
def test_pods_wait_for_a_raised_minimum(cluster, delay_watch, create_group, raise_minimum, naming):
    create_group(cluster, 2)
    wait_for_the_scheduler(cluster, "between")
    cluster.delete("Pod", "between", gracePeriodSeconds=0)
    delay_watch("podgroups")
    raise_minimum(cluster)

    assert_gang_needs_three(cluster, **naming)


@pytest.mark.parametrize("annotations", [{}, {f"{KUEUE}/workload": "w"}], ids=["by owner", "by name"])
def test_pods_wait_for_the_late_workload_of_their_job(cluster, delay_watch, annotations):
    delay_watch("workloads")
    template = {"spec": pod("any", restartPolicy="Never")["spec"]}
    made = {"metadata": {"name": "train"}, "spec": {"parallelism": 3, "template": template}}
    job = cluster.client.post(JOBS, json=made).raise_for_status().json()
    labels = {f"{KUEUE}/job-uid": job["metadata"]["uid"]}
    cluster.client.post(WORKLOADS, json=workload(3, labels=labels, **owned_by(job))).raise_for_status()

    assert_gang_needs_three(cluster, job, annotations=annotations)
