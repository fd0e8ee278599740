"""Objects with lists of any length, alone and with the other objects that those lists are compared with."""

from ganger.domain.kube.pod_affinity import PREFERRED, REQUIRED
from support.objects.build import group, node, pod

HOSTNAME = "kubernetes.io/hostname"


def each(size, make):
    return [make(f"x{number}") for number in range(size)]


def labels(size, value="v"):
    return {f"x{number}": value for number in range(size)}


def resources(size, amount="1"):
    return {f"a.b/x{number}": amount for number in range(size)}


def changed(manifest, part, **fields):
    return manifest | {part: manifest.get(part, {}) | fields}


def pod_with(name="p", labelled=0, **spec):
    return changed(changed(pod(name), "spec", **spec), "metadata", labels=labels(labelled))


def node_with(labelled=0, extended=0, **spec):
    made = changed(node("n"), "spec", **spec)
    amounts = {"cpu": "64", "memory": "1Ti", "pods": "110"} | resources(extended, "2")
    made = changed(made, "status", capacity=amounts, allocatable=amounts)
    return changed(made, "metadata", labels=labels(labelled) | {HOSTNAME: "n"})


def container(name="c", **fields):
    return {"name": name, "image": name, **fields}


def with_own_resource(name, **fields):
    return container(f"i-{name}", resources={"limits": {f"a.b/{name}": "1"}}, **fields)


def of_kind(api_version, kind, name="o", **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def exists(key):
    return {"key": key, "operator": "Exists"}


def pod_term(key):
    return {"topologyKey": HOSTNAME, "labelSelector": {"matchLabels": {key: "v"}}}


def spread(key):
    rule = {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}
    return rule | pod_term(key) | {"topologyKey": key}


def two_pods(**spec):
    return [pod_with(name, **spec) for name in "pq"]


def sidecars(size):
    init = each(size, lambda name: with_own_resource(name, restartPolicy="Always"))
    return [node_with(extended=size), pod_with(initContainers=init)]


def init_containers(size):
    return [node_with(), pod_with(initContainers=each(size, with_own_resource))]


def containers(size):
    return [node_with(extended=size), *two_pods(containers=each(size, with_own_resource))]


def preempting_resources(size):
    wants = [container(resources={"limits": resources(size, "2")})]
    high = of_kind("scheduling.k8s.io/v1", "PriorityClass", value=9)
    low = pod_with("low", containers=wants, nodeName="n")
    return [node_with(extended=size), high, low, pod_with(containers=wants, priorityClassName="o")]


def gang_resources(size):
    spec = {"containers": [container(resources={"limits": resources(size)})]}
    members = [pod_with(name, schedulingGroup={"podGroupName": "g"}, **spec) for name in "pqr"]
    return [node_with(extended=size), group("g", min_count=3), *members]


def host_ports(size):
    ports = [{"containerPort": number + 1, "hostPort": number + 1} for number in range(size)]
    return [node_with(), *two_pods(containers=[container(ports=ports)])]


def host_addresses(size):
    def listening(name):
        ports = each(size, lambda address: {"containerPort": 1, "hostPort": 1, "hostIP": name + address})
        return pod_with(name, containers=[container(ports=ports)])

    return [node_with(), listening("p"), listening("q")]


def tolerations(size, effect="NoSchedule"):
    taints = each(size, lambda key: {"key": key, "effect": effect})
    return [node_with(taints=taints), pod_with(tolerations=each(size, exists))]


def evicting_taints(size):
    return tolerations(size, "NoExecute")


def preferring_taints(size):
    return tolerations(size, "PreferNoSchedule")


def untolerated_taints(size):
    return [tolerations(size)[0], pod_with(tolerations=each(size, lambda key: exists(f"other-{key}")))]


def node_selector(size):
    return [
        node_with(labelled=size),
        pod_with(nodeSelector=labels(size)),
        pod_with("q", nodeSelector=labels(size, "w")),
    ]


def node_affinity(size):
    terms = each(size, lambda key: {"matchExpressions": [exists(key)]})
    rules = {
        REQUIRED: {"nodeSelectorTerms": terms},
        PREFERRED: [{"weight": 1, "preference": term} for term in terms],
    }
    return [node_with(labelled=size), pod_with(affinity={"nodeAffinity": rules})]


def pod_affinity(size):
    return [node_with(), *two_pods(labelled=size, affinity={"podAffinity": {REQUIRED: each(size, pod_term)}})]


def pod_anti_affinity(size):
    rules = {"podAntiAffinity": {REQUIRED: each(size, pod_term)}}
    return [node_with(), *two_pods(labelled=size, affinity=rules)]


def preferred_pod_affinity(size):
    terms = each(size, lambda key: {"weight": 1, "podAffinityTerm": pod_term(key)})
    other = changed(node_with(), "metadata", name="m")
    return [node_with(), other, *two_pods(labelled=size, affinity={"podAffinity": {PREFERRED: terms}})]


def topology_spread(size):
    return [node_with(labelled=size), *two_pods(labelled=size, topologySpreadConstraints=each(size, spread))]


def spread_and_selector(size):
    spec = {"nodeSelector": labels(size), "topologySpreadConstraints": each(size, spread)}
    return [node_with(labelled=size), pod_with(**spec)]


def images(size):
    listed = changed(
        node_with(), "status", images=each(size, lambda name: {"names": [f"{name}:latest"], "sizeBytes": 1})
    )
    return [listed, changed(listed, "metadata", name="m"), pod_with(containers=each(size, container))]


def metadata_lists(size):
    owners = each(size, lambda name: {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": name})
    gated = pod_with(schedulingGates=each(size, lambda name: {"name": name}))
    made = changed(gated, "metadata", ownerReferences=owners, finalizers=list(resources(size)))
    return [changed(made, "status", conditions=each(size, lambda name: {"type": name, "status": "True"}))]


def volumes(size):
    disks = each(size, lambda name: {"name": name, "gcePersistentDisk": {"pdName": name}})
    return [node_with(), *two_pods(volumes=disks)]


def budget(size):
    spec = {"minAvailable": 1, "selector": {"matchExpressions": each(size, exists)}}
    return [node_with(), of_kind("policy/v1", "PodDisruptionBudget", spec=spec), pod_with(labelled=size)]


def csi_drivers(size):
    drivers = each(size, lambda name: {"name": name, "nodeID": "n", "allocatable": {"count": 1}})
    return [node_with(), of_kind("storage.k8s.io/v1", "CSINode", "n", spec={"drivers": drivers}), pod_with()]


def shared_counters(size):
    sets = each(size, lambda name: {"name": name, "counters": {"a": {"value": "1"}}})
    spec = {"driver": "d", "nodeName": "n", "pool": {"name": "p", "resourceSliceCount": 1}}
    return [node_with(), of_kind("resource.k8s.io/v1", "ResourceSlice", spec=spec | {"sharedCounters": sets})]


LARGE_OBJECTS = (
    sidecars,
    init_containers,
    containers,
    preempting_resources,
    gang_resources,
    host_ports,
    host_addresses,
    tolerations,
    evicting_taints,
    preferring_taints,
    untolerated_taints,
    node_selector,
    node_affinity,
    pod_affinity,
    pod_anti_affinity,
    preferred_pod_affinity,
    topology_spread,
    spread_and_selector,
    images,
    metadata_lists,
    volumes,
    budget,
    csi_drivers,
    shared_counters,
)
