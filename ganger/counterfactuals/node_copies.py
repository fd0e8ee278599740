"""What a new node gets from the node that it copies, such as DaemonSets and drivers, and words for it."""

from collections import Counter
from collections.abc import Hashable, Iterator, Mapping
from functools import partial
from hashlib import sha256
from itertools import count

from ganger.counterfactuals.cordons import remove_cordon, remove_problem_taints
from ganger.counterfactuals.search_context import SearchContext
from ganger.domain.kube.resources import PODS, to_quantity
from ganger.domain.kube.wording import plural
from ganger.domain.nodes.topology_counts import HOSTNAME
from ganger.domain.objects import Pod
from ganger.domain.state.pod_ends import ends_by_itself
from ganger.domain.state.state import State
from ganger.explaining.topology_domains import domain_noun
from ganger.interpreting.findings.edits import ChangeObject, Manifest
from ganger.interpreting.workloads.jobs.daemon_pods import daemon_pods_among


def rewrite_as_new_node(name: str, zone: str, node: Manifest, left: Mapping[str, str] | None = None) -> None:
    """Rewrite a Node manifest in place as a new, schedulable node, optionally in another `zone`.

    `left` replaces its allocatable amounts.
    """
    if left:
        node["status"]["allocatable"] = {**node["status"].get("allocatable", {}), **left}
    if zone:
        labels = node["metadata"]["labels"]
        labels |= {key: zone for key in labels if key.endswith("/zone")}  # drivers have keys of their own
    old = node["metadata"]
    labels = {
        key: name if is_node_name_label(old["name"], key, value) else value
        for key, value in (old.get("labels") or {}).items()
    }
    node["metadata"] = {"name": name, "labels": labels}
    remove_cordon(node)
    remove_problem_taints(node)


def is_node_name_label(name: str, key: str, value: str) -> bool:
    return key == HOSTNAME or value == name


def unused_node_names(context: SearchContext, stem: str) -> Iterator[str]:
    return (name for n in count(1) if (name := f"{stem}-{n}") not in context.state.node_records)


def daemon_set_requests(context: SearchContext, model: str) -> Counter[str]:
    """Return what DaemonSets and static Pods take of the node `model`, and so of each new node like it."""
    taken = Counter[str]()
    for pod in daemon_pods_on(context, model):
        taken.update({PODS: 1} | {name: int(amount) for name, amount in pod.spec.shape.requests})
    return taken


def daemon_pods_on(context: SearchContext, node: str) -> list[Pod]:
    pods = (pod for pod in context.pods_by_node.get(node, ()) if not ends_by_itself(context.state, pod))
    bound = daemon_pods_among(pods, context.makers)
    return [*bound, *context.state.daemons.nominated.get(node, ())]


def allocatable_after_daemon_sets(context: SearchContext, model: str) -> dict[str, str]:
    """Return the allocatable amounts of `model` less the requests of its DaemonSet Pods, by resource."""
    taken = daemon_set_requests(context, model)
    has = context.state.nodes.facts(model).allocatable
    return {name: to_quantity(name, max(int(has[name]) - taken[name], 0)) for name in taken if name in has}


def smallest_topology_key(context: SearchContext) -> str:
    """Return the label of the smallest domain that the job needs; the host name if it needs none."""
    keys = [each.topology_key for group in context.groups for each in group.followers]
    return next(filter(None, (*keys, *(each.topology_key for each in reversed(context.groups)))), HOSTNAME)


def format_node_count(number: int) -> str:
    return f"{number} nodes" if number > 1 else "a node"


def describe_new_nodes(context: SearchContext, numbers: Mapping[str, int]) -> str:
    """Describe the nodes to add, as in `2 nodes like n1 to rack r1`."""
    key = smallest_topology_key(context)
    domains = [context.state.nodes.facts(model).labels.get(key, model) for model in numbers]
    (model, number), *others = numbers.items()
    if is_node_name_label(model, key, domains[0]):
        return f"{format_node_count(sum(numbers.values()))} like {model}"
    if not others:
        return f"{format_node_count(number)} like {model} to {domain_noun(key)} {domains[0]}"
    racks = f"{len(domains)} {plural(domain_noun(key))}"
    places = [f"{domain} (like {model})" for domain, model in zip(domains, numbers, strict=True)]
    if len(set(numbers.values())) == 1:
        return f"{format_node_count(number)} to each of {racks}: {', '.join(places)}"
    shares = (f"{number} to {place}" for number, place in zip(numbers.values(), places, strict=True))
    return f"{sum(numbers.values())} nodes to {racks}: {', '.join(shares)}"


class NodeDrivers:
    """The ResourceSlices and CSINode that must be copied along with a node for the waiting Pods.

    Device pools shared with other nodes are left out: a new node does not enlarge them.
    """

    def __init__(self, context: SearchContext, model: str) -> None:
        state, claims = context.state, context.waiting_claims
        pools = state.devices.pools.candidates_for_node(model) if claims.any_devices else []
        self._model = model
        self._slices = [one for pool in pools if pool.is_local_to(model) for one in pool.slices]
        self._csi_node = state.volumes.csi_nodes.get(model) if claims.any_volumes else None
        self.device_count = sum(len(one.devices) for one in self._slices)

    @property
    def kind(self) -> Hashable:
        """A key that is equal for nodes with as many devices and the same volume limits."""
        return self.device_count, self._csi_node and tuple(sorted(self._csi_node.limits.items()))

    def edits_to_copy_to(self, node: str) -> Iterator[ChangeObject]:
        for one in self._slices:
            yield ChangeObject("ResourceSlice", one.name, partial(_rewrite_slice_for_node, node))
        if self._csi_node is not None:
            yield ChangeObject("CSINode", self._model, partial(_rewrite_csi_node_for_node, node))


def driver_copy_edits(state: State, model: str, node: str) -> Iterator[ChangeObject]:
    """Yield edits that copy all node-local ResourceSlices and the CSINode of node `model` to `node`."""
    for pool in state.devices.pools.candidates_for_node(model):
        for one in pool.slices if pool.is_local_to(model) else ():
            yield ChangeObject("ResourceSlice", one.name, partial(_rewrite_slice_for_node, node))
    if model in state.volumes.csi_nodes:
        yield ChangeObject("CSINode", model, partial(_rewrite_csi_node_for_node, node))


def _rewrite_slice_for_node(node: str, manifest: Manifest) -> None:
    manifest["metadata"] = {"name": f"{node}-{manifest['metadata']['name']}"}
    spec = manifest["spec"]
    spec["pool"]["name"] = f"{node}/{spec['pool']['name']}"
    devices = spec.get("devices") or []
    for part in (spec, *devices):
        if part.get("nodeName"):
            part["nodeName"] = node
    for device in devices:
        _replace_device_uuids(node, device)


def _replace_device_uuids(node: str, device: Manifest) -> None:
    """Give a copied device new, deterministic UUIDs, so that selectors for the original miss it."""

    def new_uuid(old: str) -> str:
        return sha256(f"{node}/{old}".encode()).hexdigest()

    for name, value in (device.get("attributes") or {}).items():
        if not name.lower().endswith("uuid"):
            continue
        if value.get("string"):
            value["string"] = new_uuid(value["string"])
        if value.get("strings"):
            value["strings"] = list(map(new_uuid, value["strings"]))


def _rewrite_csi_node_for_node(node: str, manifest: Manifest) -> None:
    manifest["metadata"] = {"name": node}
    for driver in (manifest.get("spec") or {}).get("drivers") or ():
        driver["nodeID"] = node
