"""Pods with volumes and devices, and small random clusters in which they compete."""

from collections.abc import Iterator
from random import Random
from typing import Any

from ganger.testing.actions import Action, Apply, ChangeField, ConfigureScheduler, Delete
from ganger.testing.manifests import (
    GPU,
    Manifest,
    composite,
    configuration,
    group_with_pods,
    key_of,
    node,
    pod,
    priority_class,
    topology_constraint,
)
from support.objects.devices import claim, device, pool, request, resource

ZONE = "topology.kubernetes.io/zone"
NODES = {"n1": "a", "n2": "a", "n3": "b"}
CSI = "disk.example.com"
SLOW_DEVICE: Manifest = {"bindingConditions": ["Attached"], "bindingFailureConditions": ["Broken"]}


def _object(version: str, kind: str, name: str, **fields: Any) -> Manifest:
    return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}


def _storage_class(name: str, provisioner: str) -> Manifest:
    return _object(
        "storage.k8s.io/v1",
        "StorageClass",
        name,
        provisioner=provisioner,
        volumeBindingMode="WaitForFirstConsumer",
    )


CLASSES = (
    priority_class("high", 10),
    resource("DeviceClass", "gpu", extendedResourceName=GPU),
    resource("ResourceClaimTemplate", "one", spec=claim("one")["spec"]),
    _storage_class("static", "kubernetes.io/no-provisioner"),
    _storage_class("made", CSI),
    _storage_class("never", "broken.example.com"),
)
OWN_GPU = [{"name": "gpu", "resourceClaimTemplateName": "one"}]


def disk_claim(name: str, storage_class: str, mode: str = "ReadWriteOnce") -> Manifest:
    spec = {
        "storageClassName": storage_class,
        "accessModes": [mode],
        "resources": {"requests": {"storage": "1Gi"}},
    }
    return _object("v1", "PersistentVolumeClaim", name, spec=spec)


def disk(name: str, zone: str) -> Manifest:
    term = {"matchExpressions": [{"key": ZONE, "operator": "In", "values": [zone]}]}
    spec = {
        "storageClassName": "static",
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "1Gi"},
        "csi": {"driver": CSI, "volumeHandle": name},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }
    return _object("v1", "PersistentVolume", name, spec=spec)


def volume_limit(node_name: str, count: int) -> Manifest:
    drivers = [{"name": CSI, "nodeID": node_name, "allocatable": {"count": count}}]
    return _object("storage.k8s.io/v1", "CSINode", node_name, spec={"drivers": drivers})


def claim_volumes(name: str) -> list[Manifest]:
    return [{"name": "data", "persistentVolumeClaim": {"claimName": name}}]


def claim_refs(name: str) -> list[Manifest]:
    return [{"name": "gpu", "resourceClaimName": name}]


def random_changes(random: Random, steps: int) -> Iterator[Action]:
    """A cluster, then jobs that come and go, and changes of what it offers."""
    yield ConfigureScheduler(configuration(ganger={"siblings": random.choice(["greedy", "lean"])}))
    made = [each for each in _random_supply(random) if random.random() < 0.85]
    yield Apply((*CLASSES, *made))
    for number in range(steps):
        pods = [key_of(each) for each in made if each["kind"] == "Pod"]
        match random.choice(["job", "job", "job", "supply", "delete", "end"]):
            case "supply":
                yield Apply((random.choice(list(_random_supply(random))),))
            case "delete":
                gone = random.choice(made)
                namespace = "default/" if gone["kind"].endswith("Claim") else ""
                yield Delete(gone["kind"], namespace + key_of(gone))
            case "end" if pods:
                yield ChangeField("Pod", random.choice(pods), "phase", "Succeeded")
            case _:
                job = _random_job(random, f"j{number}")
                made += job
                yield Apply(tuple(job))


def _random_supply(random: Random) -> Iterator[Manifest]:
    for name, zone in NODES.items():
        yield node(name, cpu="4", gpu=random.choice([None, None, 1]), labels={ZONE: zone})
        models = random.choices(["a", "b", None], [5, 5, 1], k=random.randint(1, 3))
        slow = SLOW_DEVICE if random.random() < 0.1 else {}
        yield pool([device(f"d{number}", model, **slow) for number, model in enumerate(models)], name)
        yield disk(f"disk-{name}", zone)
        yield volume_limit(name, random.randint(1, 3))
    if random.random() < 0.3:
        yield pool([device("d0", "a")], "fabric", nodeName=None, allNodes=True)
    yield from (claim("any"), claim("picky", request("a")), claim("either", [request(count=2), request()]))
    yield from (disk_claim(name, name) for name in ("static", "made", "never"))
    yield disk_claim("alone", "made", "ReadWriteOncePod")


def _random_job(random: Random, name: str) -> list[Manifest]:
    rank: Manifest = random.choice([{}, {"priorityClassName": "high"}])

    def where() -> Manifest:
        return rank | random.choice([{}, {}, topology_constraint(ZONE)])

    def gang(name: str, parent: str | None = None) -> list[Manifest]:
        cpus = random.choices([1, 2], k=random.randint(1, 3))
        shared = {"resourceClaims": OWN_GPU} if random.random() < 0.2 else {}
        return group_with_pods(
            name,
            random.randint(1, len(cpus)),
            cpus,
            parent=parent,
            pods=rank | _random_needs(random),
            **where() | shared,
        )

    match random.choice(["pod", "gang", "tree"]):
        case "pod":
            return [pod(name, cpu=random.choice([1000, 3000]), **rank, **_random_needs(random))]
        case "gang":
            return gang(name)
        case _:
            return [
                composite(name, random.randint(1, 2), **where()),
                *gang(f"{name}a", name),
                *gang(f"{name}b", name),
            ]


def _random_needs(random: Random) -> Manifest:
    own = {"volumeClaimTemplate": {"spec": disk_claim("own", random.choice(["static", "made"]))["spec"]}}
    volumes = [
        claim_volumes(random.choice(["static", "made", "never", "alone", "alone"])),
        [{"name": "own", "ephemeral": own}],
    ]
    spread = {"maxSkew": 1, "topologyKey": ZONE, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": {}}
    chances = {
        "volumes": (0.5, random.choice(volumes)),
        "resourceClaims": (
            0.5,
            random.choice([OWN_GPU, claim_refs(random.choice(["any", "picky", "either"]))]),
        ),
        "gpu": (0.2, 1),
        "topologySpreadConstraints": (0.1, [spread]),
    }
    return {field: value for field, (chance, value) in chances.items() if random.random() < chance}
