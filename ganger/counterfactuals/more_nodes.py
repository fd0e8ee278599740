"""Add nodes like existing ones or, if none of those is enough, nodes with what the others lack."""

from collections import Counter
from collections.abc import Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from copy import deepcopy
from functools import partial, reduce
from hashlib import sha256
from itertools import count, islice
from operator import add, or_
from typing import Final, NamedTuple

from msgspec.structs import replace

from ganger.counterfactuals.cordons import remove_cordon, remove_problem_taints
from ganger.counterfactuals.extra_nodes import explain_extra_nodes
from ganger.counterfactuals.node_labels import labels_selected_by
from ganger.counterfactuals.search_context import SearchContext
from ganger.counterfactuals.shortfall import RoomShortfall
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.host_ports import ports_conflict
from ganger.domain.kube.node_facts import NodeFacts, node_facts
from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.readable_amounts import format_amount, gpus_first_key, round_up_to_quota_unit
from ganger.domain.kube.resources import PODS, to_quantity
from ganger.domain.kube.wording import count_noun, plural
from ganger.domain.nodes.eligibility import fits_if_empty
from ganger.domain.nodes.topology_counts import HOSTNAME
from ganger.domain.objects import Pod
from ganger.domain.state.pod_ends import ends_by_itself
from ganger.domain.state.state import State
from ganger.domain.volumes.topology import ZONE
from ganger.explaining.topology_domains import domain_noun
from ganger.interpreting.findings.edits import ChangeObject, Edit, Manifest, PutObject
from ganger.interpreting.findings.finding import Fix, Remedy
from ganger.interpreting.workloads.jobs.daemon_pods import daemon_pods_among

_MAX_NEW_NODES: Final = 5_000
"""The size of the largest cluster that Kubernetes supports. No trial adds more nodes than that."""

_MAX_NODE_KINDS: Final = 8
_DEFAULT_MAX_PODS: Final = 110
"""Source: the kubelet's maxPods."""


class _NewNodes(NamedTuple):
    """A plan for new nodes: `models` names the nodes to copy, `guess` estimates how many are needed."""

    models: Sequence[str]
    guess: int


def search_more_nodes(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that adds the fewest nodes with which the job starts; ties go by today's room."""
    models, most = _model_nodes(context), min(len(context.pods_to_place), _MAX_NEW_NODES)
    usable = [each for each in models if not _do_daemon_sets_take_ports(context, each)]
    of_one_kind = (
        _NewNodes([each] * most, context.shortfall.new_nodes_needed(each))
        for each in usable[:_MAX_NODE_KINDS]
    )
    best: tuple[int, Remedy] | None = None
    for new in (*_new_nodes_across_domains(context, usable), *of_one_kind):
        if best is None or new.guess < best[0] or len(context.shapes) > 1 or best[1].evicts:
            limit = len(new.models) if best is None else min(len(new.models), best[0] - 1)
            best = (
                prover.find_smallest_number(
                    limit, partial(_add_nodes_remedy, context, new.models), guess=new.guess
                )
                or best
            )
    if best is not None and not prover.has_fixed_edits:
        yield _with_reason_for_number(context, *best)
        return
    if best is None and _needs_new_node_kind(context, models):
        requests = [
            Counter({name: int(amount) for name, amount in pod.spec.shape.requests})
            for pod in context.waiting_pods
        ]
        best = _search_new_node_kind(context, prover, reduce(or_, requests), most)
        if best is None and len(requests) > 1:  # the Pods may have to share one node
            best = _search_new_node_kind(context, prover, reduce(add, requests), 1)
    if best is None and usable and context.waiting_claims.any_volumes:
        best = _search_other_zones(context, prover, [usable[0]] * most)
    if best is not None:
        yield best[1]


def _with_reason_for_number(context: SearchContext, number: int, remedy: Remedy) -> Remedy:
    """Say why `remedy` adds `number` nodes of one kind, if fewer would have enough GPUs."""
    if number == 1 or len(remedy.subjects) > 1 or remedy.evicts:
        return remedy
    model = remedy.subjects[0].removeprefix("Node/")
    new_node = _facts_of_new_node_like(context, model)
    clause = explain_extra_nodes(context, new_node, _daemon_set_requests(context, model), number)
    return replace(remedy, phrase=(*remedy.phrase, *clause))


def _new_nodes_across_domains(context: SearchContext, models: Sequence[str]) -> Iterator[_NewNodes]:
    """Yield a plan that adds nodes to several topology domains, if each child group needs a domain."""
    inner = next((each for each in context.groups[1:] if each.topology_key), None)
    if inner is None:
        return
    state, root = context.state, context.groups[0]
    pods = state.count_missing_pods(inner)
    shortfall = RoomShortfall(state, context.pods_to_place, pods, inner.topology_key)
    by_outer_domain: dict[str | None, dict[str, list[str]]] = {}
    for model in sorted(models, key=shortfall.new_nodes_needed):
        labels = state.nodes.facts(model).labels
        domain, needed = labels.get(inner.topology_key or ""), shortfall.new_nodes_needed(model)
        if domain and needed <= _MAX_NEW_NODES:
            domains = by_outer_domain.setdefault(labels.get(root.topology_key or ""), {})
            domains.setdefault(domain, [model] * needed)
    plans = (
        [model for nodes in islice(domains.values(), root.min_count) for model in nodes]
        for domains in by_outer_domain.values()
        if len(domains) >= root.min_count
    )
    if plan := min(filter(None, plans), key=len, default=None):
        yield _NewNodes(plan, len(plan))


def _facts_of_new_node_like(context: SearchContext, model: str) -> NodeFacts:
    rewrite_as_new_node(f"{model}-new", "", node := deepcopy(context.stored("Node", model)))
    return node_facts(node)


def _search_other_zones(
    context: SearchContext, prover: Prover, models: Sequence[str]
) -> tuple[int, Remedy] | None:
    """Try copies of the nodes in other zones; return the number needed and the remedy, or None."""
    nodes = context.state.nodes
    if ZONE not in (labels := nodes.facts(models[0]).labels):
        return None
    zones = {nodes.facts(name).labels.get(ZONE, "") for name in context.state.node_records}
    for zone in sorted(zones - {"", labels[ZONE]})[:_MAX_NODE_KINDS]:
        if (
            found := prover.find_smallest_number(
                len(models), partial(_add_nodes_remedy, context, models, zone=zone)
            )
        ) is not None:
            return found
    return None


def _model_nodes(context: SearchContext) -> list[str]:
    """Return the nodes to copy: one of each node type that is large enough for a waiting Pod, best first.

    Nodes that could serve the Pod's volumes and devices come first. Nodes that the Pod may not use come last:
    they help only together with another change.
    """
    serves, kinds = context.waiting_claims.could_be_served_on, dict[object, str]()
    for name in sorted(context.state.node_records, key=lambda node: (not serves(node), node)):
        kinds.setdefault(
            (_node_kind_key(context.state.nodes.facts(name)), NodeDrivers(context, name).kind), name
        )
    large = (
        name
        for name in kinds.values()
        if any(
            _is_node_large_enough(context, context.state.nodes.facts(name), shape) for shape in context.shapes
        )
    )
    return sorted(
        large,
        key=lambda name: (
            not _may_use_node_like(context, name),
            not serves(name),
            context.shortfall.new_nodes_needed(name),
            context.shortfall_before_jobs_end.new_nodes_needed(name),
            len(context.state.nodes.facts(name).taints),
        ),
    )


def _may_use_node_like(context: SearchContext, model: str) -> bool:
    """Return True if a waiting Pod may use a copy of the node, given its gang's topology domain."""
    state, node = context.state, context.state.nodes.facts(model)
    if node.taints or node.unschedulable:
        node = _facts_of_new_node_like(context, model)
    if context.groups and (key := context.groups[0].topology_key):
        bound = state.bound_pods_below(context.entity.kind, context.entity.key)
        taken = {
            state.nodes.facts(pod.node).labels.get(key)
            for pod in bound
            if pod.node and pod.node in state.nodes
        }
        if key not in node.labels or taken - {node.labels[key]}:
            return False
    return any(fits_if_empty(node, shape) for shape in context.shapes)


def _needs_new_node_kind(context: SearchContext, models: Sequence[str]) -> bool:
    """Return True if a waiting Pod selects no node, or fits on none of `models` beside its DaemonSets."""

    def suits(model: str, shape: PodShape) -> bool:
        facts = context.state.nodes.facts(model)
        if not _matches_node_selector(facts, shape):
            return False
        return _is_node_large_enough(context, facts, shape, _daemon_set_requests(context, model))

    def has_suitable_node(shape: PodShape) -> bool:
        selects_host = HOSTNAME in dict(shape.node_selector)  # no model stands for another node's name
        return any(suits(name, shape) for name in (context.state.node_records if selects_host else models))

    return not all(map(has_suitable_node, context.shapes))


def _matches_node_selector(facts: NodeFacts, shape: PodShape) -> bool:
    return all(facts.labels.get(key) == value for key, value in shape.node_selector)


def _node_kind_key(facts: NodeFacts) -> tuple[object, ...]:
    """Return a key that is equal for nodes with the same labels, resources and taints, names aside."""
    labels = tuple(
        (key, value) for key, value in facts.labels.items() if not _is_node_name_label(facts.name, key, value)
    )
    return labels, tuple(sorted(facts.allocatable.items())), facts.taints


def _is_node_name_label(name: str, key: str, value: str) -> bool:
    return key == HOSTNAME or value == name


def _is_node_large_enough(
    context: SearchContext, facts: NodeFacts, shape: PodShape, taken: Counter[str] | None = None
) -> bool:
    requests = Counter({PODS: 1} | {resource: int(amount) for resource, amount in shape.requests})
    requests.update(taken)
    devices = NodeDrivers(context, facts.name).device_count

    def offered_amount(resource: str) -> int:
        as_devices = devices if context.state.devices.class_for_extended_resource(resource) else 0
        return int(facts.allocatable.get(resource, 0)) or as_devices

    return all(offered_amount(resource) >= amount for resource, amount in requests.items())


def _add_nodes_remedy(context: SearchContext, models: Sequence[str], number: int, zone: str = "") -> Remedy:
    """Return the remedy that adds `number` nodes, copied from the existing nodes named in `models`."""
    numbers, edits = Counter(models[:number]), list[ChangeObject]()
    for model, copies in numbers.items():
        drivers, left = NodeDrivers(context, model), _allocatable_after_daemon_sets(context, model)
        for name in islice(_unused_node_names(context, model), copies):
            edits += [
                ChangeObject("Node", model, partial(rewrite_as_new_node, name, zone, left=left)),
                *drivers.edits_to_copy_to(name),
            ]
    where = f", but in zone {zone}" if zone else _zone_and_devices_clause(context, models[0])
    return Remedy(
        kind=Fix.ADD_NODES,
        phrase=(f"add {_describe_new_nodes(context, numbers)}{where}",),
        edits=tuple(edits),
        subjects=tuple(f"Node/{model}" for model in numbers),
        before="0",
        after=str(number),
        for_job=number,
    )


def _daemon_set_requests(context: SearchContext, model: str) -> Counter[str]:
    """Return what DaemonSets and static Pods take of the node `model`, and so of each new node like it."""
    taken = Counter[str]()
    for pod in _daemon_pods_on(context, model):
        taken.update({PODS: 1} | {name: int(amount) for name, amount in pod.spec.shape.requests})
    return taken


def _do_daemon_sets_take_ports(context: SearchContext, model: str) -> bool:
    """Whether each waiting Pod needs a host port that a DaemonSet would take on a new node like `model`."""
    if not any(shape.host_ports for shape in context.shapes):
        return False
    taken = [port for pod in _daemon_pods_on(context, model) for port in pod.spec.shape.host_ports]
    return all(ports_conflict(shape.host_ports, taken) for shape in context.shapes)


def _daemon_pods_on(context: SearchContext, node: str) -> list[Pod]:
    pods = (pod for pod in context.pods_by_node.get(node, ()) if not ends_by_itself(context.state, pod))
    bound = daemon_pods_among(pods, context.makers)
    return [*bound, *context.state.daemons.nominated.get(node, ())]


def _allocatable_after_daemon_sets(context: SearchContext, model: str) -> dict[str, str]:
    """Return the allocatable amounts of `model` less the requests of its DaemonSet Pods, by resource."""
    taken = _daemon_set_requests(context, model)
    has = context.state.nodes.facts(model).allocatable
    return {name: to_quantity(name, max(int(has[name]) - taken[name], 0)) for name in taken if name in has}


def _smallest_topology_key(context: SearchContext) -> str:
    """Return the label of the smallest domain that the job needs; the host name if it needs none."""
    keys = [each.topology_key for group in context.groups for each in group.followers]
    return next(filter(None, (*keys, *(each.topology_key for each in reversed(context.groups)))), HOSTNAME)


def _unused_node_names(context: SearchContext, stem: str) -> Iterator[str]:
    return (name for n in count(1) if (name := f"{stem}-{n}") not in context.state.node_records)


def _format_node_count(number: int) -> str:
    return f"{number} nodes" if number > 1 else "a node"


def _describe_new_nodes(context: SearchContext, numbers: Mapping[str, int]) -> str:
    """Describe the nodes to add, as in `2 nodes like n1 to rack r1`."""
    key = _smallest_topology_key(context)
    domains = [context.state.nodes.facts(model).labels.get(key, model) for model in numbers]
    (model, number), *others = numbers.items()
    if _is_node_name_label(model, key, domains[0]):
        return f"{_format_node_count(sum(numbers.values()))} like {model}"
    if not others:
        return f"{_format_node_count(number)} like {model} to {domain_noun(key)} {domains[0]}"
    racks = f"{len(domains)} {plural(domain_noun(key))}"
    places = [f"{domain} (like {model})" for domain, model in zip(domains, numbers, strict=True)]
    if len(set(numbers.values())) == 1:
        return f"{_format_node_count(number)} to each of {racks}: {', '.join(places)}"
    shares = (f"{number} to {place}" for number, place in zip(numbers.values(), places, strict=True))
    return f"{sum(numbers.values())} nodes to {racks}: {', '.join(shares)}"


def _zone_and_devices_clause(context: SearchContext, model: str) -> str:
    """Return ` (zone a, 8 devices)` for a node, as far as the waiting Pods claim volumes or devices."""
    zone, drivers = context.state.nodes.facts(model).labels.get(ZONE), NodeDrivers(context, model)
    is_zone_named = _smallest_topology_key(context) == ZONE
    parts = [f"zone {zone}"] if zone and context.waiting_claims.any_volumes and not is_zone_named else []
    parts += [count_noun(drivers.device_count, "device")] if drivers.device_count else []
    return f" ({', '.join(parts)})" if parts else ""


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
        key: name if _is_node_name_label(old["name"], key, value) else value
        for key, value in (old.get("labels") or {}).items()
    }
    node["metadata"] = {"name": name, "labels": labels}
    remove_cordon(node)
    remove_problem_taints(node)


def _search_new_node_kind(
    context: SearchContext, prover: Prover, requests: Counter[str], most: int
) -> tuple[int, Remedy] | None:
    """Try a new node type with enough resources and the Pods' labels; return the count and remedy.

    The nodes of a test have nothing that the remedy does not tell. So it names the node from which they get
    all else, or it lists all that the Pods request.
    """
    labels: dict[str, str] = {}
    for shape in context.shapes:
        labels |= labels_selected_by(shape)
    every = [context.state.nodes.facts(name) for name in context.state.nodes.names()]
    labelled = [each for each in every if labels.items() <= each.labels.items()]
    if not (labelled or all(labels.values())):
        return None  # an empty value that no node has is a mistake in the selector
    sizeless = [replace(shape, requests=()) for shape in context.shapes]
    allowed = [each for each in labelled if all(fits_if_empty(each, shape) for shape in sizeless)]
    sizes = {
        each.name: Counter({name: int(amount) for name, amount in each.allocatable.items()})
        for each in allowed or labelled or every
    }
    model = min(sizes, key=lambda name: _node_size_sort_key(requests, sizes[name]), default="")
    size = sizes.get(model, Counter({PODS: _DEFAULT_MAX_PODS}))
    if not size[PODS]:
        return None  # a node without Pod slots is a mistake in its manifest, which new nodes do not mend
    needed = requests + _daemon_set_requests(context, model)
    lacking = needed - size
    if allowed and lacking and _has_more_than_size(context, model, requests.keys() - lacking.keys()):
        larger = partial(_add_larger_nodes_remedy, context, model, _rounded(needed, lacking))
        if (found := prover.find_smallest_number(most, larger)) is not None:
            return found
    told = _rounded(needed | size, {*requests, *lacking})
    return prover.find_smallest_number(
        most, partial(_add_described_nodes_remedy, context, model, told, labels)
    )


def _has_more_than_size(context: SearchContext, model: str, sufficient: Collection[str]) -> bool:
    """Whether new nodes get something from `model`: `sufficient` resources, taints or a topology domain."""
    return bool(sufficient or context.state.nodes.facts(model).taints) or (
        _smallest_topology_key(context) != HOSTNAME
    )


def _rounded(amounts: Mapping[str, int], names: Iterable[str]) -> dict[str, int]:
    return {name: round_up_to_quota_unit(name, amounts[name]) for name in sorted(names, key=gpus_first_key)}


def _describe_size(told: Mapping[str, int]) -> str:
    return ", ".join(f"{format_amount(name, amount)} {name}" for name, amount in told.items())


def _add_larger_nodes_remedy(
    context: SearchContext, model: str, told: Mapping[str, int], number: int
) -> Remedy:
    """Return the remedy that adds `number` copies of `model` with the amounts in `told`."""
    daemons, drivers = _daemon_set_requests(context, model), NodeDrivers(context, model)
    left = _allocatable_after_daemon_sets(context, model)
    left |= {name: to_quantity(name, amount - daemons[name]) for name, amount in told.items()}
    names, edits = list(islice(_unused_node_names(context, "new"), number)), list[Edit]()
    for name in names:
        rewrite_as_new_node(name, "", node := deepcopy(context.stored("Node", model)), left)
        edits += [PutObject(node), *drivers.edits_to_copy_to(name)]
    words = f"add {_describe_new_nodes(context, {model: number})}, but with {_describe_size(told)}"
    return _new_kind_remedy(words + _daemons_clause(daemons, told), names, edits)


def _add_described_nodes_remedy(
    context: SearchContext, model: str, told: Mapping[str, int], labels: Mapping[str, str], number: int
) -> Remedy:
    """Return the remedy that adds nodes with only `told`, `labels`, and the DaemonSets of `model`."""
    daemons = _daemon_set_requests(context, model)
    size = {PODS: _DEFAULT_MAX_PODS, **told}
    left = {name: to_quantity(name, amount - daemons[name]) for name, amount in size.items()}
    names = list(islice(_unused_node_names(context, "new"), number))
    nodes = (
        {
            "apiVersion": "v1",
            "kind": "Node",
            "metadata": {"name": name, "labels": {HOSTNAME: name, **labels}},
            "status": {"allocatable": left},
        }
        for name in names
    )
    words = f"add {_format_node_count(number)}"
    words += f" with {_describe_size(told)}" if told else ""
    words += f" labelled {', '.join(f'{key}={value}' for key, value in labels.items())}" if labels else ""
    return _new_kind_remedy(words + _daemons_clause(daemons, told), names, map(PutObject, nodes))


def _daemons_clause(daemons: Counter[str], told: Iterable[str]) -> str:
    return ", including what DaemonSets take" if any(daemons[name] for name in told) else ""


def _new_kind_remedy(words: str, names: Sequence[str], edits: Iterable[Edit]) -> Remedy:
    return Remedy(
        kind=Fix.ADD_NODES,
        phrase=(words,),
        edits=tuple(edits),
        subjects=(f"Node/{names[0]}",),
        before="0",
        after=str(len(names)),
        for_job=len(names),
    )


def _node_size_sort_key(requests: Counter[str], size: Counter[str]) -> tuple[int, list[int]]:
    """Sort node sizes by how few requested resources they lack, then largest first, GPUs leading."""
    return len(requests - size), [-size[name] for name in sorted(requests, key=gpus_first_key)]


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
