"""The rules by which Volcano and KAI place a gang, put into the terms of kube-scheduler on a Trial."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import Raw

from ganger.advising.not_judged import is_below_task_minimums
from ganger.domain.events import PAYLOADS, NodeUpdated, Payload, PodDeleted, PodUpdated
from ganger.domain.events.envelope import canonical_json
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.objects import Group, Pod
from ganger.domain.state.gpu.minimum import TASK_LABEL
from ganger.domain.state.state import State
from ganger.interpreting.gpus.cards import CARD, Gpus
from ganger.interpreting.gpus.fractions import GROUP_LABEL, parse_gpu_fraction
from ganger.interpreting.workloads.gang_systems.hyper_nodes import hyper_node_by_node
from ganger.interpreting.workloads.gang_systems.kai import Kai
from ganger.interpreting.workloads.gang_systems.volcano import MINIMUM_OF_TASKS, NETWORK_TOPOLOGY
from ganger.interpreting.workloads.queues.gang_queues import pending_pods_of
from ganger.interpreting.workloads.queues.kai import GPUS
from ganger.interpreting.workloads.read_kinds.gang_queues import (
    HYPER_NODE,
    KAI_POD_GROUP,
    KAI_TOPOLOGY,
    VOLCANO_POD_GROUP,
)
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.trial.trial import Trial

NO_SHARED_GPU: Final = "needs a free GPU because no shared one has enough left"


def resolve_topology_aliases(trial: Trial, group: Group) -> bool:
    """Replace KAI topology level aliases by node labels. Returns whether the gang's Topology was found."""
    state = trial.state
    root, spec = _root_group_and_its_spec(state, group, KAI_POD_GROUP)
    names = {
        each.get("topologyConstraint", {}).get("topology") for each in (spec, *spec.get("subGroups", ()))
    }
    topologies = [find_manifest(state, KAI_TOPOLOGY, name) for name in names if name]
    if len(topologies) != 1 or topologies[0] is None:
        return False
    levels = topologies[0].get("spec", {}).get("levels", ())
    labels = {each["alias"]: each["nodeLabel"] for each in levels if {"alias", "nodeLabel"} <= set(each)}
    leaves = state.leaf_group_keys(root.kind, root.key)
    groups = {
        each.subject: each
        for key in leaves
        for each in state.forest.ancestor_chain(POD_GROUP.name, key).groups
    }
    aliased = [each for each in groups.values() if each.topology_key in labels]
    if aliased:
        trial.apply_events(
            [_topology_update_event(trial, each, labels[each.topology_key]) for each in aliased]
        )
    return True


def constrain_to_hyper_node(trial: Trial, group: Group) -> bool:
    """Confine a gang with a hard Volcano networkTopology to one HyperNode. Returns whether it did."""
    state = trial.state
    root, spec = _root_group_and_its_spec(state, group, VOLCANO_POD_GROUP)
    topology = spec.get("networkTopology")
    if not topology or topology.get("mode", "hard") != "hard":
        return False
    if (domains := hyper_node_by_node(state, topology)) is None:
        return False
    label, payloads = HYPER_NODE.kind.name, list[Payload]()
    manifests = trial.manifests_at(state.node_records[name].manifest for name in domains)
    for name, domain in sorted(domains.items()):
        node = manifests[state.node_records[name].manifest]
        metadata = {**node["metadata"], "labels": {**node["metadata"].get("labels", {}), label: domain}}
        payloads.append(NodeUpdated(key=name, object=Raw(canonical_json({**node, "metadata": metadata}))))
    trial.apply_events([*payloads, _topology_update_event(trial, root, label)])
    return True


def apply_system_topology(trial: Trial, group: Group) -> tuple[str, ...]:
    """Apply KAI's or Volcano's topology rules to the Trial. Return the names of the fields now modelled."""
    if resolve_topology_aliases(trial, group):
        return (Kai.topology_aliases,)
    return (NETWORK_TOPOLOGY,) if constrain_to_hyper_node(trial, group) else ()


def apply_task_and_gpu_share_rules(trial: Trial, group: Group, pods: Sequence[Pod]) -> str:
    """Add Volcano's task minimums or KAI's GPU sharing to `trial`. Return the rule in words, or "".

    These rules are never stricter than the real scheduler's, so a refusal on the Trial is certain.
    """
    return _require_task_minimums(trial, group) or _request_whole_gpu_if_no_share(trial, pods)


def _require_task_minimums(trial: Trial, group: Group) -> str:
    """Simulate Volcano's minTaskMember: drop spare Pods, require the rest. Return the rule, or ""."""
    state = trial.state
    tasks = _root_group_and_its_spec(state, group, VOLCANO_POD_GROUP)[1].get("minTaskMember", {})
    unmodelled = trial.manifest_at(group.manifest)["spec"].get("notJudged", ())
    if len(tasks) < 2 or MINIMUM_OF_TASKS not in unmodelled or is_below_task_minimums(group):
        return ""
    bound, pending = state.bound_pods_below(group.kind, group.key), pending_pods_of(state, group.key)
    counted, spare = Counter(dict(pod.labels).get(TASK_LABEL) for pod in bound), []
    for pod in pending:
        counted[task := dict(pod.labels).get(TASK_LABEL)] += 1
        if counted[task] > tasks.get(task, 0):
            spare.append(PodDeleted(key=pod.key, uid=pod.uid, group=pod.group))
    if len(spare) == len(pending):
        return ""
    policy = {"gang": {"minCount": len(bound) + len(pending) - len(spare)}}
    trial.apply_events([*spare, _group_update_event(trial, group, schedulingPolicy=policy)])
    needs = ", ".join(f"{number} of {task}" for task, number in sorted(tasks.items()))
    return f"the Pods that spec.minTaskMember requires ({needs}) do not all fit"


def _request_whole_gpu_if_no_share(trial: Trial, pods: Sequence[Pod]) -> str:
    """Let the first Pod that asks KAI for a part of a GPU request a whole one, if no shared GPU has room."""
    state, gpu = trial.state, GPUS[0]
    asking = next(_gpu_sharing_pods(trial, pods), None)
    if asking is None or not any(gpu in state.nodes.facts(name).allocatable for name in state.nodes.names()):
        return ""
    pod, manifest, annotation = asking
    taken = Counter[tuple[str | None, str]]()
    for other, its, _ in _gpu_sharing_pods(trial, list(state.bound_pods())):
        taken[other.node, dict(other.labels).get(GROUP_LABEL, other.key)] += _gpu_fraction(its)
    if any(each + _gpu_fraction(manifest) <= CARD for each in taken.values()):
        return ""
    first, *others = manifest["spec"]["containers"]
    resources = first.get("resources", {})
    first = {**first, "resources": {**resources, "requests": {**resources.get("requests", {}), gpu: "1"}}}
    body = {**manifest, "spec": {**manifest["spec"], "containers": [first, *others]}}
    trial.apply_events([PodUpdated(key=pod.key, group=pod.group, object=Raw(canonical_json(body)))])
    share = f"{annotation} {manifest['metadata']['annotations'][annotation]}"
    return f"it requests a part of a GPU ({share}), and {NO_SHARED_GPU}"


def _gpu_fraction(pod: Mapping[str, Any]) -> Gpus:
    """Return the part of each GPU that a Pod manifest asks for; 0 if it asks for memory."""
    fraction = parse_gpu_fraction(pod["metadata"].get("annotations"))
    return fraction.part if fraction else 0


def _gpu_sharing_pods(trial: Trial, pods: Sequence[Pod]) -> Iterator[tuple[Pod, Mapping[str, Any], str]]:
    """Yield each Pod that asks KAI for part of a GPU, with its manifest and the annotation's name."""
    own = [pod for pod in pods if pod.spec.scheduler in Kai.schedulers]
    manifests = trial.manifests_at(pod.manifest for pod in own)
    for pod in own:
        annotations = manifests[pod.manifest]["metadata"].get("annotations") or {}
        if name := next((each for each in Kai.requests_in if each in annotations), None):
            yield pod, manifests[pod.manifest], name


def _root_group_and_its_spec(state: State, group: Group, kind: ReadKind) -> tuple[Group, Mapping[str, Any]]:
    """Return a group's root, and the spec of its Volcano or KAI object; empty if there is none."""
    root = state.forest.ancestor_chain(group.kind, group.key).root or group
    found = find_manifest(state, kind, root.key)
    return root, found.get("spec", {}) if found and found["metadata"]["uid"] == root.uid else {}


def _topology_update_event(trial: Trial, group: Group, label: str) -> Payload:
    return _group_update_event(trial, group, schedulingConstraints={"topology": [{"key": label}]})


def _group_update_event(trial: Trial, group: Group, **spec: object) -> Payload:
    manifest = trial.manifest_at(group.manifest)
    body = Raw(canonical_json({**manifest, "spec": {**manifest["spec"], **spec}}))
    fields: dict[str, Any] = {"key": group.key, "object": body}
    return PAYLOADS[f"{group.kind}Updated"](**fields)
