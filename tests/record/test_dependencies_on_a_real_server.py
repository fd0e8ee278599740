"""What a new Pod depends on is read with the scheduler's role, as it was when the Pod was created."""

from contextlib import closing

import msgspec
import pytest

from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedPod
from ganger.record.dependencies import MAX_READS, DependencyReader
from ganger.record.reflectors import discover_collections
from ganger.sources.api_server.client import ApiClient
from ganger.sources.api_server.opening import resolve_cluster_access
from ganger.testing.manifests import pod
from support.api_servers.real_api_server import needs_assets
from support.real_cluster.cluster import gang_labels, shared_cluster
from tests.schedule.test_gangs_of_kueue import owned_by

pytestmark = needs_assets

CLAIMS = "/api/v1/namespaces/default/persistentvolumeclaims"
VOLUMES = "/api/v1/persistentvolumes"
TEMPLATE = {"spec": pod("any", restartPolicy="Never")["spec"]}
STORAGE = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with shared_cluster(tmp_path_factory.mktemp("dependencies")) as shared:
        yield shared


@pytest.fixture(scope="module")
def read(cluster):
    """Returns the versions by resource, and whether they are all."""
    client = ApiClient(resolve_cluster_access(None, cluster.kubeconfig))
    kinds = {(each.kind.group, each.kind.name): each.kind for each in discover_collections(client, ())}

    def read_for(*stored):
        pods = [msgspec.convert(each, TrimmedPod) for each in stored]
        reading = reader.read(pods, version_of(stored[-1]))
        return {scope.resource: version for scope, version in reading.versions.items()}, reading.is_complete

    with closing(
        DependencyReader(client, lambda *name: kinds.get(name), lambda: ["default-scheduler"])
    ) as reader:
        yield read_for


def create(cluster, path, manifest):
    return cluster.client.post(path, json=manifest).raise_for_status().json()


def create_pod(cluster, owner=None, **fields):
    made = pod("any", **fields)
    made["metadata"] |= {"name": "", "generateName": "p-"} | (owned_by(owner) if owner else {})
    return create(cluster, cluster.paths["Pod"], made)


def create_job(cluster):
    made = {"metadata": {"generateName": "j-"}, "spec": {"template": TEMPLATE}}
    return create(cluster, cluster.paths["Job"], made)


def version_of(stored):
    return int(stored["metadata"]["resourceVersion"])


def test_a_gang_of_labels_depends_on_nothing(cluster, read):
    member = create_pod(cluster, labels=gang_labels("g", 2), annotations={"team": "a"})

    assert read(member) == ({}, True)


def test_a_job_is_read_as_it_was_when_its_pod_was_created(cluster, read):
    job = create_job(cluster)
    member = create_pod(cluster, job)
    cluster.patch("Job", job["metadata"]["name"], {"spec": {"parallelism": 2}})

    assert read(member) == ({"jobs.batch": version_of(job)}, True)


def test_an_owner_of_a_kind_without_a_watch_is_not_waited_for(cluster, read):
    owner = {"apiVersion": "example.com/v1", "kind": "Unknown", "metadata": {"name": "x", "uid": "x"}}

    assert read(create_pod(cluster, owner)) == ({}, True)


def test_nothing_is_read_for_the_pod_of_another_scheduler(cluster, read):
    assert read(create_pod(cluster, create_job(cluster), schedulerName="other")) == ({}, True)


def test_a_refused_read_does_not_end_the_others(cluster, read):
    job = create_job(cluster)
    odd = job | {"metadata": job["metadata"] | {"name": "a,b"}}  # a selector cannot have this name

    assert read(create_pod(cluster, odd), create_pod(cluster, job)) == (
        {"jobs.batch": version_of(job)},
        False,
    )


def test_a_claim_leads_to_its_volume(cluster, read):
    spec = {"accessModes": STORAGE["accessModes"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/x"}}
    volume = create(cluster, VOLUMES, {"metadata": {"name": "v"}, "spec": spec})
    claim = create(cluster, CLAIMS, {"metadata": {"name": "c"}, "spec": STORAGE | {"volumeName": "v"}})
    user = create_pod(cluster, volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "c"}}])

    assert read(user) == (
        {"persistentvolumeclaims": version_of(claim), "persistentvolumes": version_of(volume)},
        True,
    )


TERM = {"topologyKey": "zone", "namespaceSelector": {"matchLabels": {"team": "a"}}}


@pytest.mark.parametrize(
    "fields",
    [
        {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "missing"}}]},
        {"volumes": [{"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": STORAGE}}}]},
        {"resourceClaims": [{"name": "gpu", "resourceClaimTemplateName": "gpu"}]},
        {"affinity": {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}},
        {"node": "n"},
    ],
    ids=["missing claim", "ephemeral volume", "template of a claim", "labels of Namespaces", "bound"],
)
def test_the_reading_says_if_a_pod_may_depend_on_more(cluster, read, fields):
    job = create_job(cluster)
    other, member = create_pod(cluster, **fields), create_pod(cluster, job)

    assert read(other, member) == ({"jobs.batch": version_of(job)}, False)


def test_nothing_is_read_for_a_backlog(cluster, read):
    backlog = [create_pod(cluster, create_job(cluster)) for _ in range(MAX_READS + 1)]

    assert read(*backlog) == ({}, False)
    assert read(*backlog[1:])[1]
