"""Make a gated entity ready: remove scheduling gates, create missing members and groups."""

from collections import Counter
from collections.abc import Iterator
from itertools import count, islice

from ganger.counterfactuals.search_context import (
    SearchContext,
    combine_remedies,
    manifest_subject,
    remedy_naming_pods,
)
from ganger.counterfactuals.trials import Prover
from ganger.domain.kube.alpha_groups import WORKLOAD_OF_PODS_VERSION, workload_ref_of
from ganger.domain.kube.kinds import WORKLOAD
from ganger.domain.kube.wording import by_count, count_noun, first_few, format_pod_names
from ganger.domain.objects import POD_GROUP, Group
from ganger.domain.queue.queue import OWN_PLUGIN, Lane
from ganger.interpreting.findings.edits import ChangeObject, Manifest, PutObject
from ganger.interpreting.findings.finding import RECREATE, Fix, Remedy

_MAX_NEW_PODS = 256


def ungating_remedies(context: SearchContext) -> list[Remedy]:
    """Return a remedy for each reason why the Pod or group is gated, then one that combines them."""
    parts = [
        part
        for part in (
            _remove_gates_remedy(context),
            _create_group_remedy(context),
            _same_scheduler_remedy(context),
            _create_members_remedy(context),
        )
        if part is not None
    ]
    return [*parts, combine_remedies(*parts)] if len(parts) > 1 else parts


def _remove_gates_remedy(context: SearchContext) -> Remedy | None:
    gated = [pod for pod in context.waiting_pods if pod.spec.gates]
    if not gated:
        return None
    gates = list(dict.fromkeys(gate for pod in gated for gate in pod.spec.gates))
    which = by_count(len(gates), "gate", "gates")
    words = f"remove the scheduling {which} {first_few(gates)} from"
    edits = tuple(ChangeObject("Pod", pod.key, _remove_gates) for pod in gated)
    return remedy_naming_pods(
        Remedy(kind=Fix.REMOVE_GATES, action=words, edits=edits, before=", ".join(gates)), gated
    )


def _remove_gates(pod: Manifest) -> None:
    pod["spec"].pop("schedulingGates", None)


def _create_group_remedy(context: SearchContext) -> Remedy | None:
    """Return the remedy that creates the missing group that the Pods refer to, or None."""
    entity = context.entity
    lost = (
        entity.gate is not None
        and entity.gate.lane is Lane.INCOMPLETE
        and entity.gate.plugin != OWN_PLUGIN  # the Pods declare the gang themselves, with a wrong minimum
        and context.state.group_of(entity.name) is None
    )
    if entity.is_pod or not lost:
        return None
    if reference := workload_ref_of(context.stored("Pod", context.waiting_pods[0].key)):
        return _create_workload_remedy(context, reference.name)
    manifest = _missing_group_manifest(context)
    if manifest is None:
        return None
    gang = manifest["spec"]["schedulingPolicy"].get("gang")
    policy = f"minCount {gang['minCount']}" if gang else "the basic policy"
    return Remedy(
        kind=Fix.CREATE,
        phrase=(f"create the missing {entity.kind} {entity.key}, for example with {policy}",),
        edits=(PutObject(manifest),),
        subjects=(entity.name,),
    )


def _create_workload_remedy(context: SearchContext, name: str) -> Remedy | None:
    """Return the remedy that creates a Workload of Kubernetes 1.35; None if the Workload exists."""
    namespace = context.waiting_pods[0].namespace
    if f"{namespace}/{name}" in context.state.other_objects.get(WORKLOAD.name, {}):
        return None
    sizes = _gang_sizes_in_workload(context, namespace, name)
    groups = [{"name": group, "policy": {"gang": {"minCount": size}}} for group, size in sizes.items()]
    manifest = {
        "apiVersion": WORKLOAD_OF_PODS_VERSION,
        "kind": WORKLOAD.name,
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"podGroups": groups},
    }
    gangs = first_few(f"{group} (minCount {size})" for group, size in sizes.items())
    example = f"for example with the {by_count(len(sizes), 'gang', 'gangs')} {gangs} in spec.podGroups"
    return Remedy(
        kind=Fix.CREATE,
        phrase=(f"create the missing Workload {namespace}/{name}, {example}",),
        edits=(PutObject(manifest),),
        subjects=(manifest_subject(manifest),),
    )


def _gang_sizes_in_workload(context: SearchContext, namespace: str, name: str) -> dict[str, int]:
    """Return the size of each pod group of a Workload that Pods name. Of replicas, the largest counts."""
    state = context.state
    members = (pod for pod in state.pods.values() if pod.group and pod.namespace == namespace)
    without_group = (pod for pod in members if pod.group not in state.groups and not pod.terminal)
    references = Counter(workload_ref_of(context.stored("Pod", pod.key)) for pod in without_group)
    sizes: dict[str, int] = {}
    for reference, size in references.most_common():
        if reference is not None and reference.name == name:
            sizes.setdefault(reference.pod_group, size)
    return sizes


def _missing_group_manifest(context: SearchContext) -> Manifest | None:
    """Build a manifest for the missing group; None if its workloadRef or PriorityClass is unknown."""
    namespace, _, name = context.entity.key.partition("/")
    first = context.waiting_pods[0].spec
    spec: Manifest = {"schedulingPolicy": {"gang": {"minCount": len(context.waiting_pods)}}}
    version = "v1beta1"
    if context.entity.kind != POD_GROUP:
        children = context.state.forest.children(context.entity.key)
        reference = context.stored(children[0].kind, children[0].key)["spec"].get("workloadRef")
        if reference is None:
            return None
        spec = {"schedulingPolicy": {"basic": {}}, "workloadRef": reference}
        version = "v1alpha3"
    classes = {
        value.value: key for key, value in sorted(context.state.priority_classes.items(), reverse=True)
    }
    if first.priority:
        if first.priority not in classes:
            return None
        spec["priorityClassName"] = classes[first.priority]
    return {
        "apiVersion": f"scheduling.k8s.io/{version}",
        "kind": context.entity.kind,
        "metadata": {"name": name, "namespace": namespace},
        "spec": spec,
    }


def _same_scheduler_remedy(context: SearchContext) -> Remedy | None:
    """Return a remedy that gives all members the same `schedulerName`; None if none differs."""
    state = context.state
    foreign = [state.pods[key] for leaf in context.leaf_group_keys for key in state.members_of(leaf).foreign]
    if not foreign or not context.waiting_pods:
        return None
    scheduler = context.waiting_pods[0].spec.scheduler

    def set_scheduler(pod: Manifest) -> None:
        pod["spec"]["schedulerName"] = scheduler

    return Remedy(
        kind=Fix.AGREE,
        phrase=(
            RECREATE,
            f"{format_pod_names(foreign)} with schedulerName {scheduler}",
        ),
        edits=(context.recreate_pods_edit(foreign, set_scheduler),),
        subjects=tuple(pod.subject for pod in foreign),
    )


def search_missing_pods(context: SearchContext, prover: Prover) -> Iterator[Remedy]:
    """Yield a remedy that creates the Pods that groups lack. Terminating Pods do not count."""
    remedy = _create_pods_remedy(
        manifest for group in context.groups for manifest in _pod_manifests_up_to_min_count(context, group)
    )
    if remedy is not None and (proved := prover.prove(remedy)) is not None:
        yield proved


def _pod_manifests_up_to_min_count(context: SearchContext, group: Group) -> Iterator[Manifest]:
    if group.kind != POD_GROUP:
        return
    members = context.state.members_of(group.key)
    tried = sum(context.state.pods[key].deletion is None for key in members.pending)
    yield from _new_member_manifests(context, group, group.min_count - len(members.bound) - tried)


def _create_members_remedy(context: SearchContext) -> Remedy | None:
    """Return a remedy that creates the Pods that PodGroups lack. A missing child group cannot be known."""
    return _create_pods_remedy(
        manifest for group in context.groups for manifest in _missing_member_manifests(context, group)
    )


def _create_pods_remedy(manifests: Iterator[Manifest]) -> Remedy | None:
    """Return the remedy that creates these Pods; None for none or too many. A minCount can be billions."""
    pods = list(islice(manifests, _MAX_NEW_PODS + 1))
    if not 0 < len(pods) <= _MAX_NEW_PODS:
        return None
    whose = list(dict.fromkeys(_format_pod_group_name(manifest) for manifest in pods))
    return Remedy(
        kind=Fix.CREATE,
        phrase=(f"create {count_noun(len(pods), 'more Pod')} for {first_few(whose)}",),
        edits=tuple(map(PutObject, pods)),
        subjects=tuple(map(manifest_subject, pods)),
        before="0",
        after=str(len(pods)),
    )


def _format_pod_group_name(pod: Manifest) -> str:
    return f"{POD_GROUP} {pod['metadata']['namespace']}/{pod['spec']['schedulingGroup']['podGroupName']}"


def _missing_member_manifests(context: SearchContext, group: Group) -> Iterator[Manifest]:
    if group.kind == POD_GROUP:
        created = context.state.members_of(group.key).created_count
        yield from _new_member_manifests(context, group, group.min_count - created)


def _new_member_manifests(context: SearchContext, group: Group, number: int) -> Iterator[Manifest]:
    """Yield `number` Pod manifests for a PodGroup, copied from its first member."""
    members = context.state.members_of(group.key)
    like = next(iter((*members.pending, *members.bound)), None)
    if like is None:
        return
    free = (f"{group.name}-{n}" for n in count() if f"{group.key}-{n}" not in context.state.pods)
    for name in islice(free, max(number, 0)):
        manifest = context.renamed_manifest_copy("Pod", like, name)
        manifest["spec"]["schedulingGroup"] = {"podGroupName": group.name}
        manifest["spec"].pop("schedulingGates", None)
        yield manifest
