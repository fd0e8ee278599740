"""A gang with disks or devices is said to wait if, and only if, it starts once the other jobs have ended."""

from random import Random

import pytest

from ganger.domain.kube.phrase import Ref
from ganger.interpreting.findings.finding import Outlook
from ganger.store.log_reader import LogReader
from ganger.testing.memory_cluster import MemoryCluster
from ganger.why.question import why_job
from support.objects import devices
from support.objects.build import group
from support.objects.claiming import OWN_GPU
from support.objects.volumes import ZONE, claim, disk, host, storage_class, user, with_metadata
from support.questions.asking import in_log
from support.suite.rounds import rounds

NODES = ("a1", "a2", "a3", "b1", "b2", "c1")
SHARED = {"accessModes": ["ReadWriteMany"]}


def shared_disk(random, size):
    return disk("data", random.choice("aabd"), **SHARED), ["data"] * size


def labelled_disk(random, size):
    volume, its_claim = disk("data", **SHARED)
    return [with_metadata(volume, labels={ZONE: random.choice(["a", "b__c"])}), its_claim], ["data"] * size


def own_disks(random, size):
    names = [f"data-{number}" for number in range(size)]
    return [each for name in names for each in disk(name, random.choice(["a", "a", "b", "c1"]))], names


def future_disks(random, size):
    names = [f"data-{number}" for number in range(size)]
    zonal = storage_class("zonal", zones=random.choice(["a", "b", "bc"]))
    return [zonal, *(claim(name, "zonal") for name in names)], names


def no_disks(random, size):
    return [], []


def busy_cluster(random, make_disks):
    """Return a cluster with services, jobs and the gang `g`. Without disks, the Pods compete for devices."""
    size = random.randint(1, 4)
    storage, claims = make_disks(random, size)
    needs = {"cpu": "6"} if claims else {"cpu": "1", "resourceClaims": OWN_GPU}
    template = devices.resource("ResourceClaimTemplate", "one", spec=devices.claim("one")["spec"])
    slices = [devices.pool(devices.gpus(1), name) for name in random.sample(NODES, 3)]
    cluster = MemoryCluster()
    cluster.apply([*map(host, NODES), *storage, devices.resource("DeviceClass", "gpu"), template, *slices])
    usable = NODES if claims else [each["spec"]["nodeName"] for each in slices]
    for name in random.sample(usable, random.randint(len(usable) // 2, len(usable))):
        kind, policy = random.choice([("job", "Never")] * 3 + [("service", "Always")])
        selector = {"kubernetes.io/hostname": name}
        cluster.apply([user(f"{kind}-{name}", restartPolicy=policy, nodeSelector=selector, **needs)])
    cluster.settle()
    members = [user(f"g-{index}", *claims[index : index + 1], group="g", **needs) for index in range(size)]
    if random.random() < 0.5:
        members.append(user("g-launcher", group="g", cpu="1"))
    cluster.apply([group("g", len(members)), *members])
    return cluster.settle()


def has_started(cluster):
    return cluster.state.pods["default/g-0"].node is not None


@pytest.mark.slow(one_in=4)
@pytest.mark.parametrize("seed", range(rounds(6, full=30)))
@pytest.mark.parametrize("make_disks", [shared_disk, labelled_disk, own_disks, future_disks, no_disks])
def test_outlook_is_what_happens_when_the_other_jobs_end(sqlite_store, make_disks, seed):
    random = Random(seed)
    cluster = busy_cluster(random, make_disks)
    while has_started(cluster):
        cluster = busy_cluster(random, make_disks)
    logged = in_log(cluster, LogReader(sqlite_store, "default"))
    answer = why_job(logged, Ref.parse("PodGroup/default/g"), now=cluster.now, budget=None)

    for key in [key for key in cluster.state.pods if key.startswith("default/job-")]:
        cluster.delete("Pod", key, grace=0)
    if has_started(cluster.settle()):
        assert answer.outlook is Outlook.WAITING
    else:
        assert answer.outlook is Outlook.STUCK
        assert "job-" not in answer.findings[0].text
