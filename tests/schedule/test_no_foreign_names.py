"""Events and conditions name nothing of another namespace. All its names begin with `zz`."""

import json

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.domain.kube.times import SECOND
from ganger.testing.manifests import group, node, pod, priority_class, topology_constraint
from ganger.why.checks.runner import headline_text_for
from ganger.why.question import why_job
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.api_servers.real_api_server import needs_assets, wait_until
from support.objects import devices, volumes
from support.real_cluster.cluster import gang_labels, shared_cluster

HOST = "kubernetes.io/hostname"
NAMESPACE = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "zzteam"}}
N1 = node("n1", gpu=2, labels={HOST: "n1"})
HIGH = {"priorityClassName": "high"}
PORT = {"containers": [{"name": "c", "image": "i", "ports": [{"containerPort": 80, "hostPort": 80}]}]}
DISK = {"volumes": [{"name": "d", "gcePersistentDisk": {"pdName": "disk"}}]}
CLAIM = {"resourceClaims": [{"name": "gpu", "resourceClaimName": "x"}]}


def anti_affinity(*apps):
    selector = {"matchExpressions": [{"key": "app", "operator": "In", "values": list(apps)}]}
    term = {"labelSelector": selector, "namespaceSelector": {}, "topologyKey": HOST}
    return {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}


def foreign_pod(name="zzpod", **fields):
    return pod(name, namespace="zzteam", labels={"app": "db", "zzkey": "zzvalue"}, **fields)


def in_foreign_namespace(manifest):
    return volumes.with_metadata(manifest, namespace="zzteam")


def own_gang(of_group=None, **fields):
    return [group("g", 1, **(of_group or {})), pod("g-0", group="g", labels={"app": "web"}, **fields)]


def claim_volume(claim):
    return {"volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": claim}}]}


STAYS = {"terminationGracePeriodSeconds": 3600}
THEIR_VOLUME = volumes.volume("zzvolume", "local", claimRef={"namespace": "zzteam", "name": "zzclaim"})
SITUATIONS = {
    "resources": ([foreign_pod(gpu=1)], own_gang(gpu=2)),
    "resources of several": ([foreign_pod(cpu=2000), foreign_pod("zzother", cpu=2000)], own_gang(cpu=8000)),
    "resources reserved": (
        [foreign_pod(gpu=2, **STAYS)],
        [foreign_pod("zzurgent", gpu=2, **HIGH), *own_gang(gpu=1)],
    ),
    "preemption": ([foreign_pod(gpu=2, **STAYS)], own_gang(HIGH, gpu=2, **HIGH)),
    "affinity of theirs": ([foreign_pod(**anti_affinity("web", "zzapp"))], own_gang()),
    "affinity of ours": ([foreign_pod()], own_gang(**anti_affinity("db"))),
    "ports": ([foreign_pod(**PORT)], own_gang(**PORT)),
    "topology": ([foreign_pod(gpu=1)], own_gang(topology_constraint(HOST), gpu=2)),
    "volumes on one disk": ([foreign_pod(**DISK)], own_gang(**DISK)),
    "volumes claimed": (
        [volumes.local_class(), THEIR_VOLUME],
        [volumes.claim("x", "local"), *own_gang(**claim_volume("x"))],
    ),
    "volumes attached": (
        [volumes.limit("n1", 1), volumes.volume("pv-zzold"), volumes.attachment("zzold", "n1")],
        [*volumes.disk("x"), *own_gang(**claim_volume("x"))],
    ),
    "resourceClaims": (
        [
            devices.resource("DeviceClass", "gpu"),
            devices.pool(devices.gpus(1)),
            in_foreign_namespace(devices.claim("x")),
            foreign_pod(**CLAIM),
        ],
        [devices.claim("x"), *own_gang(HIGH, **CLAIM, **HIGH)],
    ),
}


@pytest.mark.slow(one_in=2)
@pytest.mark.parametrize("name", SITUATIONS)
def test_the_cause_in_an_event_hides_the_other_tenant(sqlite_store, name):
    cluster = Cluster.open(sqlite_store, "c", clock=(clock := VirtualClock(0)))
    first, then = SITUATIONS[name]
    for step in ([NAMESPACE, N1, priority_class("high", 9), *first], then):
        cluster.apply(step)
        Worker(cluster).advance(clock, clock.now() + 5 * SECOND)
    cause = headline_text_for(cluster, "PodGroup/default/g", clock.now())
    answer = why_job(cluster, Ref.parse("PodGroup/default/g"))
    headline = answer.findings[0]
    assert headline.code == f"scheduling.{name.split()[0]}"
    # An Event counts today's room, as the field `cause` does.
    summary = headline.summary.replace("Pod zzteam/zzpod", "a Pod in another namespace")
    assert cause.startswith((summary, answer.cause.clauses[0]))
    conditions = cluster.state.pods["default/g-0"].condition, cluster.state.groups["default/g"].condition
    assert "zz" not in f"{cause} {conditions}"
    assert "zz" in headline.text or "in another" not in cause  # an administrator reads the names


@needs_assets
def test_events_and_pods_on_real_server_name_nothing_of_other_namespaces(tmp_path):
    with shared_cluster(tmp_path) as cluster, cluster.ganger(str(tmp_path / "ganger.db")):
        cluster.create(N1)
        holder = foreign_pod(gpu=1, node="n1", **anti_affinity("web", "zzapp"))
        for path, body in (("namespaces", NAMESPACE), ("namespaces/zzteam/pods", holder)):
            assert cluster.client.post(f"/api/v1/{path}", json=body).is_success
        cluster.create(
            pod("big", gpu=2, labels=gang_labels("big", 1), schedulerName="ganger"),
            pod("web", labels={**gang_labels("web", 1), "app": "web"}, schedulerName="ganger"),
        )

        def events():
            return cluster.client.get("/api/v1/namespaces/default/events").json()["items"]

        def explained():
            causes = {"big": "no eligible node has more than 1", "web": "other namespace"}
            messages = [(each["involvedObject"]["name"], each["message"]) for each in events()]
            return {name for name, message in messages if name in causes and causes[name] in message}

        wait_until(lambda: explained() == {"big", "web"}, "both gangs have their cause")
        assert "zz" not in json.dumps([[each["message"] for each in events()], cluster.objects("Pod")])
