"""Remedies that edit the objects of Kueue, or the job, each with its kubectl command."""

from collections.abc import Iterator
from functools import partial
from itertools import islice
from typing import Any, Final

from msgspec.structs import replace

from ganger.domain.kube.phrase import ForExisting, Phrase, Ref, name_of_queue
from ganger.domain.kube.readable_amounts import format_amount, round_up_to_quota_unit
from ganger.domain.kube.resources import to_quantity
from ganger.interpreting.findings.commands import kubectl_patch, kubectl_replace_fields, kubectl_set_field
from ganger.interpreting.findings.edits import ChangeObject, Edit, Manifest
from ganger.interpreting.findings.finding import Remedy
from ganger.interpreting.findings.remedy_kinds import Fix, RemedyKind
from ganger.interpreting.quota.objects import FlavorResource, QuotaNode
from ganger.interpreting.workloads.controllers.kueue import queue_labels_patch
from ganger.interpreting.workloads.jobs.reader import FieldPath
from ganger.interpreting.workloads.queues.kueue.job_workloads import PRIORITY_LABEL
from ganger.interpreting.workloads.queues.kueue.reading import QUEUE_LABEL
from ganger.interpreting.workloads.read_kinds.kueue import CLUSTER_QUEUE, COHORT, KUEUE_GROUP, KUEUE_WORKLOAD
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.interpreting.workloads.trimming.declaration import ReadKind
from ganger.why.case.kueue.queued_workload import QueuedWorkload

_MOST_ALTERNATIVES: Final = 2


def activation_remedy(workload: Ref) -> Remedy:
    phrase = ("set spec.active of ", workload, " to true")
    return set_fields_remedy(Fix.ACTIVATE, phrase, KUEUE_WORKLOAD, workload.key, (("spec", "active"), True))


def set_fields_remedy(
    kind: RemedyKind, phrase: Phrase, of: ReadKind, key: str, *fields: tuple[FieldPath, object]
) -> Remedy:
    """Return a remedy that sets `fields` of an object. The value None removes a field."""
    ref = Ref.parse(f"{of.kind.name}/{key}")
    return Remedy(
        kind=kind,
        phrase=phrase,
        edits=tuple(
            ChangeObject(of.name, key, partial(_set_nested_field, path, value)) for path, value in fields
        ),
        subjects=(ref.subject,),
        commands=tuple(kubectl_set_field(ref, path, value, group=of.kind.group) for path, value in fields),
    )


def _set_nested_field(path: FieldPath, value: object, manifest: Manifest) -> None:
    parent: Any = manifest
    for step in path[:-1]:
        parent = parent[step] if isinstance(step, int) else parent.setdefault(step, {})
    if value is None:
        parent.pop(path[-1], None)
    else:
        parent[path[-1]] = value


def queue_policy_remedy(queue: str, field: str, value: str | int) -> Remedy:
    """Return a remedy that sets a field of a ClusterQueue, such as `preemption.withinClusterQueue`."""
    path = ("spec", *field.split("."))
    name = ".".join(path[-2:]) if path[-1] == "policy" else path[-1]
    phrase = (f"set {name} of ClusterQueue ", name_of_queue("ClusterQueue", queue), f" to {value}")
    return set_fields_remedy(Fix.CHANGE_QUEUE_POLICY, phrase, CLUSTER_QUEUE, queue, (path, value))


def editable_resource_groups(queued: QueuedWorkload, node: QuotaNode) -> list[Manifest]:
    """Return `spec.resourceGroups` of a ClusterQueue or Cohort, for the caller to change."""
    manifest = find_manifest(queued.case.state, _kind_of_quota_node(node), node.name) or {}
    return list((manifest.get("spec") or {}).get("resourceGroups") or ())


def set_resource_groups_remedy(
    kind: RemedyKind, phrase: Phrase, node: QuotaNode, groups: list[Manifest]
) -> Remedy:
    return set_fields_remedy(
        kind, phrase, _kind_of_quota_node(node), node.name, (("spec", "resourceGroups"), groups)
    )


def _kind_of_quota_node(node: QuotaNode) -> ReadKind:
    return COHORT if node.kind == COHORT.kind.name else CLUSTER_QUEUE


def raise_quota_remedy(
    queued: QueuedWorkload, node: QuotaNode, field: str, more: dict[FlavorResource, int]
) -> Remedy:
    """Return a remedy that raises nominalQuota, or one of its limits, by an amount per flavor and resource.

    It uses a single kubectl command, so that Kueue admits no other job on a half-applied change.
    """
    paths = {
        FlavorResource(flavor["name"], resource["name"]): ("resourceGroups", g, "flavors", f, "resources", r)
        for g, group in enumerate(editable_resource_groups(queued, node))
        for f, flavor in enumerate(group.get("flavors") or ())
        for r, resource in enumerate(flavor.get("resources") or ())
    }
    fields: list[tuple[FieldPath, object]] = []
    steps: dict[str, list[str]] = {}
    for pair, amount in more.items():
        quota, resource = queued.quota_tree.quota(node, pair), pair.resource
        limits = {"borrowingLimit": quota.borrowing_limit, "lendingLimit": quota.lending_limit}
        old = limits.get(field, quota.nominal) or 0
        new = round_up_to_quota_unit(resource, old + amount)
        fields.append((("spec", *paths[pair], field), to_quantity(resource, new)))
        step = f"from {format_amount(resource, old)} to {format_amount(resource, new)} {resource}"
        steps.setdefault(pair.flavor, []).append(step)
    amounts = ", ".join(f"in flavor {flavor} {' and '.join(each)}" for flavor, each in steps.items())
    phrase = (f"raise {field} of {node.kind} ", name_of_queue(node.kind, node.name), f" {amounts}")
    remedy = set_fields_remedy(Fix.RAISE_QUOTA, phrase, _kind_of_quota_node(node), node.name, *fields)
    if len(fields) == 1:
        return remedy
    command = kubectl_replace_fields(Ref(node.kind, "", node.name), dict(fields), group=KUEUE_GROUP)
    return replace(remedy, commands=(command,))


def switch_queue_remedies(queued: QueuedWorkload) -> Iterator[Remedy]:
    """Yield remedies to submit the job to another LocalQueue of its namespace, where it would get quota.

    If its own queue can never serve it, it is enough that the other one can once its quota is unused.
    """
    workload = queued.workload
    is_missing = f"{workload.namespace}/{workload.queue}" not in queued.objects.local_queues

    def can_serve(name: str) -> bool:
        if not queued.should_search_remedies or queued.usable_flavors(workload):
            return queued.would_get_quota(queue=name)
        return queued.would_get_quota(queue=name) or bool(
            queued.usable_flavors(replace(workload, queue=name))
        )

    others = [
        each.name
        for _, each in sorted(queued.objects.local_queues.items())
        if each.namespace == workload.namespace and each.name != workload.queue
    ]
    serving = list(islice(filter(can_serve, others), _MOST_ALTERNATIVES))
    for name in serving or others[: int(is_missing and len(others) == 1)]:  # its test names the next cause
        kind = Fix.CORRECT_QUEUE if is_missing else Fix.USE_QUEUE
        phrase = (f"submit it to LocalQueue {name}",)
        yield _relabel_job_remedy(queued, kind, phrase, {QUEUE_LABEL: name}, queueName=name)


def priority_class_remedy(queued: QueuedWorkload, name: str, value: int) -> Remedy:
    phrase = (f"submit it with WorkloadPriorityClass {name}",)
    return _relabel_job_remedy(queued, Fix.USE_PRIORITY_CLASS, phrase, {PRIORITY_LABEL: name}, priority=value)


def _relabel_job_remedy(
    queued: QueuedWorkload, kind: RemedyKind, phrase: Phrase, labels: dict[str, str], **spec: object
) -> Remedy:
    """Return a remedy that sets labels on the job, and the matching spec fields on its Workload."""
    key, top = queued.workload.key, queued.top_level_part
    edits: list[Edit] = []
    if queued.manifest is not None:
        edits += (
            ChangeObject(KUEUE_WORKLOAD.name, each.key, partial(_set_nested_field, ("spec", field), value))
            for each in (queued.workload, *queued.waiting_siblings)
            for field, value in spec.items()
        )
    if top is None or top.declared is None:
        own = Ref.parse(f"{KUEUE_WORKLOAD.kind.name}/{key}")
        is_bare = queued.job_of(key) == own  # else its controller would undo the patch
        commands = (kubectl_patch(own, {"spec": spec}, group=KUEUE_GROUP),) if is_bare else ()
        return Remedy(
            kind=kind, phrase=phrase, edits=tuple(edits), subjects=(own.subject,), commands=commands
        )
    if queued.case.job.bound:  # Kueue's webhook refuses the label, and the Pods that run would have to move
        return Remedy(
            kind=kind, phrase=(*phrase, ForExisting(", after you delete it")), subjects=(top.ref.subject,)
        )
    for label, value in labels.items():
        edits.append(
            ChangeObject(
                top.declared.name,
                top.ref.key,
                partial(_set_nested_field, ("metadata", "labels", label), value),
            )
        )
    patch = queue_labels_patch(top.manifest or {}, labels)
    return Remedy(
        kind=kind,
        phrase=phrase if patch else (*phrase, f", by the label {min(labels)} in its Pod templates"),
        edits=tuple(edits),
        subjects=(top.ref.subject,),
        commands=(kubectl_patch(top.ref, patch, group=top.declared.kind.group),) if patch else (),
    )
