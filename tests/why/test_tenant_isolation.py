"""No answer for a tenant names anything of another namespace, before any filter of words has seen it."""

import re
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from ganger.counterfactuals.search_budget import SearchBudget
from ganger.domain.kube.kinds import NODE, POD, POD_GROUP
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import SECOND
from ganger.testing.manifests import budget, group, node, pod, priority_class
from ganger.why.question import why, why_job
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker
from support.objects import devices, volumes
from support.questions.asking import named_case
from support.running.observed import added, observed, refused
from support.stores.empty_store import open_new_store

THEIRS, HOST = "zzteam", "kubernetes.io/hostname"
FOREIGN = re.compile(r"[^\"]{0,80}\bzz[a-z]+[^\"]{0,40}")
APART = {"labelSelector": {"matchLabels": {"app": "web"}}, "namespaceSelector": {}, "topologyKey": HOST}
REPELS = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [APART]}}
GPU_CLASS = [devices.resource("DeviceClass", "gpu"), devices.pool(devices.gpus(1))]


def theirs(manifest):
    return volumes.with_metadata(manifest, namespace=THEIRS)


def with_device(claim):
    return {"resourceClaims": [{"name": "gpu", "resourceClaimName": claim}]}


def with_disk(claim):
    return {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]}


CONTESTS = {
    "GPUs": ([], {"gpu": 6}, {"gpu": 4}),
    "a port": ([], {"ports": [{"containerPort": 80, "hostPort": 80}]}, None),
    "their anti-affinity": ([], {"affinity": REPELS}, {}),
    "our anti-affinity": ([], {}, {"affinity": REPELS}),
    "a device": (
        [*GPU_CLASS, theirs(devices.claim("zzclaim")), devices.claim("claim")],
        with_device("zzclaim"),
        with_device("claim"),
    ),
    "a volume": (
        [
            volumes.local_class(),
            volumes.volume("zzvolume", "local", at="n1", claimRef={"namespace": THEIRS, "name": "zzdisk"}),
            theirs(volumes.claim("zzdisk", "local", volumeName="zzvolume")),
            volumes.claim("disk", "local"),
        ],
        with_disk("zzdisk"),
        with_disk("disk"),
    ),
    "attachments": (
        [
            volumes.limit("n1", 1),
            volumes.volume("zzattached", claimRef={"namespace": THEIRS, "name": "zzdata"}),
            theirs(volumes.claim("zzdata", volumeName="zzattached")),
            *volumes.disk("data"),
        ],
        with_disk("zzdata"),
        with_disk("data"),
    ),
}
"""What is contested: the objects for it, the fields of their Pods, and those of ours, if they differ."""


def members(name, size, priority, fields, **more):
    """A Pod if `size` is 0, else a gang."""
    spec = {"priorityClassName": priority, **more}
    if not size:
        return [pod(name, labels={"app": "web"}, **spec, **fields)]
    pods = (pod(f"{name}-{n}", group=name, labels={"app": "web"}, **spec, **fields) for n in range(size))
    return [group(name, size, **spec), *pods]


@st.composite
def contests(draw):
    """Steps in which `train` and the Pods of the other tenant come, in any order and with any priorities."""
    objects, their_fields, our_fields = CONTESTS[draw(st.sampled_from(sorted(CONTESTS)))]
    sizes, priorities = st.integers(0, 2), st.sampled_from(("low", "high"))
    first = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": THEIRS}},
        *(node(f"n{n + 1}", gpu=8, labels={HOST: f"n{n + 1}"}) for n in range(draw(st.integers(1, 2)))),
        priority_class("low", 1),
        priority_class("high", 100),
        *objects,
        *[budget("zzbudget", namespace=THEIRS, labels={"app": "web"}, minAvailable=1)] * draw(st.booleans()),
    ]
    rivals = [
        members(name, draw(sizes), draw(priorities), their_fields, namespace=THEIRS)
        for name in ("zzholder", "zzrival")
    ]
    ours = members("train", draw(sizes), draw(priorities), their_fields if our_fields is None else our_fields)
    return [first, *draw(st.permutations([*rivals, ours]))]


def foreign_in(ask, namespace="default", pattern=FOREIGN):
    """What the answers at all levels have of the other tenant."""
    sees = Audience.for_tenant(namespace).sees
    answers = [ask(level=1, budget=SearchBudget(20), sees=sees), *(ask(level=n, sees=sees) for n in (2, 3))]
    return [found for told in answers for each in texts(told) for found in pattern.findall(each)]


def texts(told):
    """All strings of an answer: sentences, subjects, keys and names."""

    def walk(value, field=""):
        if isinstance(value, dict):
            yield from (each for name, below in value.items() for each in walk(below, name))
        elif isinstance(value, list | tuple):
            yield from (each for below in value for each in walk(below, field))
        elif isinstance(value, str):
            yield f"{field}: {value}"

    return walk(msgspec.to_builtins(told))


def foreign_in_answers(cluster, subjects):
    found = []
    for kind, key in subjects:
        found += foreign_in(lambda kind=kind, key=key, **how: why(cluster, kind, key, **how))
    return found


def ours_in(objects):
    kinds = {"Pod": POD, "PodGroup": POD_GROUP}
    named = ((each["kind"], each["metadata"]["name"]) for each in objects)
    return [(kinds[kind], f"default/{name}") for kind, name in named if name in ("train", "train-0")]


@pytest.mark.slow
@given(contests(), st.sampled_from((1, 40)))
def test_why_leaks_no_name_of_other_tenant_in_simulated_cluster(steps, seconds):
    """After one second victims are still there, and after 40 they have gone."""
    clock, ours = VirtualClock(0), []
    with TemporaryDirectory() as folder, closing(open_new_store(Path(folder) / "log.db")) as store:
        cluster = Cluster.open(store, "simulated", clock=clock)
        for step in steps:
            cluster.apply(step)
            Worker(cluster).advance(clock, clock.now() + seconds * SECOND)
            ours += ours_in(step)
            assert foreign_in_answers(cluster, [*ours, (NODE, "n1")]) == []


@pytest.mark.slow
@given(contests())
def test_why_leaks_no_name_of_other_tenant_in_observed_cluster(steps):
    """The first Pod has a node, and the second is nominated to it."""
    objects = [each for step in steps for each in step]
    pods = [each for each in objects if each["kind"] == "Pod"]
    bound = {**pods[0], "spec": {**pods[0]["spec"], "nodeName": "n1"}, "status": {"phase": "Running"}}
    waiting = [refused(each, "0/1 nodes are available") for each in pods[1:]]
    waiting[0]["status"]["nominatedNodeName"] = "n1"
    listed = [*(each for each in objects if each["kind"] != "Pod"), bound, *waiting]
    with TemporaryDirectory() as folder, observed(Path(folder), added(*listed), listed=True) as cluster:
        assert foreign_in_answers(cluster, [*ours_in(objects), (NODE, "n1")]) == []


@pytest.mark.parametrize(
    "name", ["own-queue-full", "lent-no-reclaim", "priority-without-preemption", "strict-head-of-line"]
)
def test_why_leaks_no_name_of_other_tenants_jobs_that_use_quota(name, tmp_path):
    """All jobs but `train` are moved to the other namespace, with a copy of their LocalQueues."""
    objects = named_case(name)
    queues = [each for each in objects if each["kind"] == "LocalQueue"]
    home = next(each["metadata"]["namespace"] for each in objects if each["metadata"]["name"] == "train")
    others = {each["metadata"]["name"] for each in objects if each["kind"] == "Job"} - {"train"}
    rivals = re.compile(rf"\b(?:{'|'.join(others)})\b")
    listed = [
        theirs(each) if "namespace" in each["metadata"] and rivals.search(each["metadata"]["name"]) else each
        for each in objects
    ]
    changes = added(*listed, *map(theirs, queues))
    with observed(tmp_path, changes, listed=True) as cluster:
        ref, foreign = Ref("Job", home, "train"), re.compile(rf".*(?:{THEIRS}|{rivals.pattern}).*")
        assert any(map(foreign.search, texts(why_job(cluster, ref))))
        assert foreign_in(lambda **how: why_job(cluster, ref, **how), home, foreign) == []
