"""Objects as Kubernetes shows them: the manifest from the log, with the current state added."""

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any, ClassVar

import msgspec
from msgspec import UNSET, Raw, UnsetType

from ganger.domain.errors import CorruptLog
from ganger.domain.events import Added, Deletion, Event, PodAdded, PodUpdated, Updated
from ganger.domain.kube.kinds import NAMESPACE, PRIORITY_CLASS
from ganger.domain.kube.pod_affinity import NAME_LABEL
from ganger.domain.kube.times import rfc3339
from ganger.domain.nodes.plugins.claims.extended_resources import extended_claim_status
from ganger.domain.objects import Group, NodeRecord, Pod, StatusCondition, StoredObject
from ganger.domain.state.budgets import BudgetCounts, compute_budget_status
from ganger.domain.state.conditions import with_current_condition
from ganger.domain.state.gating import is_in_gang_of_its_label
from ganger.domain.state.group_terms import terms_in, with_terms
from ganger.domain.state.state import State
from ganger.interpreting.admission.api_types.meta import DEFAULT_NAMESPACE
from ganger.interpreting.admission.priority import SYSTEM_CLASSES, SYSTEM_DESCRIPTIONS
from ganger.interpreting.describing.term_changes import with_terms_beside

Record = Pod | Group | NodeRecord | StoredObject


class BuiltInObject(msgspec.Struct, frozen=True):
    """A system PriorityClass, or the Namespace `default`. It is in the log only if it was changed."""

    kind: str
    key: str
    revision: ClassVar[int] = 1
    deletion: ClassVar[None] = None

    @property
    def body(self) -> dict[str, Any]:
        metadata = {"name": self.key, "uid": _BUILT_IN_UIDS[self.key]}
        if self.kind == NAMESPACE.name:
            return {
                "apiVersion": NAMESPACE.api_version,
                "kind": NAMESPACE.name,
                "metadata": {**metadata, "labels": {NAME_LABEL: self.key}},
                "status": {"phase": "Active"},
            }
        facts = SYSTEM_CLASSES[self.key]
        return {
            "apiVersion": PRIORITY_CLASS.api_version,
            "kind": PRIORITY_CLASS.name,
            "metadata": metadata,
            "value": facts.value,
            "description": SYSTEM_DESCRIPTIONS[self.key],
            "preemptionPolicy": facts.preemption_policy,
        }


_BUILT_IN_UIDS = {
    "system-cluster-critical": "2cd1a7d2-5b6b-5c60-9a4f-0d4c7f3b8e01",
    "system-node-critical": "2cd1a7d2-5b6b-5c60-9a4f-0d4c7f3b8e02",
    DEFAULT_NAMESPACE: "2cd1a7d2-5b6b-5c60-9a4f-0d4c7f3b8e03",
}

Visible = Record | BuiltInObject
"""The record of an object that can be read."""


def manifest_in(event: Event) -> dict[str, Any]:
    """Return the manifest by which an event's object is scheduled. That of a PodGroup has ganger's terms."""
    return _decode_manifest(event, with_terms)


def object_in(event: Event) -> dict[str, Any]:
    """Return an event's object as the cluster has it."""
    return _decode_manifest(event, lambda manifest, _terms: manifest)


def compared_manifest_in(event: Event) -> dict[str, Any]:
    """Return an event's object with ganger's terms beside it, so that a comparison tells the two apart."""
    return _decode_manifest(event, with_terms_beside)


def _decode_manifest(event: Event, combine: Callable[[Raw, Raw | UnsetType], Raw]) -> dict[str, Any]:
    payload = event.payload
    if isinstance(payload, Added | Updated | PodAdded | PodUpdated) and payload.object is not UNSET:
        manifest: dict[str, Any] = msgspec.json.decode(combine(payload.object, terms_in(payload)))
        return manifest
    raise CorruptLog(f"{type(payload).__name__} contains no manifest", position=event.position)


def record_of(state: State, kind: str, key: str) -> Record | None:
    """Return the State's record of a Pod, a group, a node or another object; None if it does not exist."""
    match kind:
        case "Pod":
            return state.pods.get(key)
        case "PodGroup" | "CompositePodGroup":
            return state.groups_of_kind(kind).get(key)
        case "Node":
            return state.node_records.get(key)
        case _:
            return state.other_objects.get(kind, {}).get(key)


def visible_record_of(state: State, kind: str, key: str) -> Visible | None:
    """Like `record_of`, including the objects that every cluster has."""
    record = record_of(state, kind, key)
    if record is None and key in _built_in_keys(state, kind):
        return BuiltInObject(kind, key)
    return record


def _built_in_keys(state: State, kind: str) -> Collection[str]:
    """A real cluster's Namespace `default` is shown only if it was read, since it can have any labels."""
    if kind == NAMESPACE.name and state.observed is None:
        return (DEFAULT_NAMESPACE,)
    return SYSTEM_CLASSES if kind == PRIORITY_CLASS.name else ()


def stored_manifest_of(record: Visible, manifest_at: Callable[[int], Mapping[str, Any]]) -> Mapping[str, Any]:
    """The whole object as last written; `manifest_at` reads the manifest at a position of the log."""
    return record.body if isinstance(record, BuiltInObject) else manifest_at(record.manifest)


def visible_records_of(state: State, kind: str) -> Mapping[str, Visible]:
    """All objects of a kind that can be read, by key, oldest first."""
    records = records_of(state, kind)
    built_in = {key: BuiltInObject(kind, key) for key in _built_in_keys(state, kind)}
    return {**built_in, **records} if built_in else records


def pdb_statuses_of(state: State, kind: str, keys: Iterable[str]) -> dict[str, BudgetCounts]:
    """The computed status of PodDisruptionBudgets without a status, by key."""
    if kind != "PodDisruptionBudget":
        return {}
    budgets = [state.budgets[key] for key in keys if key in state.budgets]
    return {each.key: compute_budget_status(each, state.pods) for each in budgets if each.observed is None}


def records_of(state: State, kind: str) -> Mapping[str, Record]:
    """All objects of a kind that the State has, by key, oldest first."""
    match kind:
        case "Pod":
            return state.pods
        case "PodGroup" | "CompositePodGroup":
            return state.groups_of_kind(kind)
        case "Node":
            return state.node_records
        case _:
            return state.other_objects.get(kind, {})


def with_time_based_condition(state: State, record: Visible, now: int) -> Visible:
    """Return `record` with the Pod condition that it has at `now`, which can change with time alone."""
    return with_current_condition(state, record, now) if isinstance(record, Pod) else record


def as_admission_object(record: Visible, manifest: Mapping[str, Any]) -> dict[str, Any]:
    """Return the stored manifest plus its current nodeName, phase and deletionTimestamp, for admission."""
    if isinstance(record, StoredObject) and record.body:
        manifest = record.current_manifest()
    metadata = dict(manifest["metadata"])
    shown = {**manifest, "metadata": metadata}
    deletion = None if isinstance(record, NodeRecord) else record.deletion
    if deletion is not None:
        metadata.update(_deletion_metadata(deletion))
    if isinstance(record, Pod):
        metadata["generation"] = record.generation
        spec = {key: value for key, value in manifest["spec"].items() if key != "nodeName"}
        if record.bound_to is not None:
            spec["nodeName"] = record.node
        shown["spec"] = spec
        shown["status"] = {**manifest.get("status", {}), "phase": record.phase}
        if record.started_us is not None:
            shown["status"]["startTime"] = rfc3339(record.started_us)
    return shown


def as_api_object(
    record: Visible, manifest: Mapping[str, Any], count: BudgetCounts | None = None, *, is_real: bool = False
) -> dict[str, Any]:
    """The object as a user reads it, with conditions, nominated node and resourceVersion.

    The gangs of other systems are shown as PodGroups, so their Pods get a `schedulingGroup`. Unless the
    cluster `is_real`, the Pods of a labelled gang get none: applied again, they must form the same gang.
    A simulated Pod is `Ready` while it runs.

    `count` is the computed status of a PodDisruptionBudget without a status.
    """
    shown = as_admission_object(record, manifest)
    shown["metadata"]["resourceVersion"] = str(record.revision)
    if isinstance(record, Pod):
        if record.group is not None and (is_real or not is_in_gang_of_its_label(record)):
            shown["spec"].setdefault("schedulingGroup", {"podGroupName": record.group.partition("/")[2]})
        status = shown["status"]
        status.pop("nominatedNodeName", None)
        if (nominated := shown_nominated_node(record)) is not None:
            status["nominatedNodeName"] = nominated
        if (made := record.exceptions.extended_claim) is not None:
            status["extendedResourceClaimStatus"] = extended_claim_status(record.spec.extended, made)
        ours = _pod_conditions(record)
        types = {each["type"] for each in ours}
        others = [each for each in status.get("conditions", ()) if each.get("type") not in types]
        if ours:
            status["conditions"] = [*others, *ours]
        if not is_real:
            _show_readiness(record, shown)
    elif isinstance(record, Group) and (conditions := _group_conditions(record)):
        shown["status"] = {**shown.get("status", {}), "conditions": conditions}
    elif count is not None:
        shown["status"] = {
            **manifest.get("status", {}),
            "disruptionsAllowed": count.allowed,
            "currentHealthy": count.healthy,
            "desiredHealthy": count.desired,
            "expectedPods": count.expected,
        }
    return shown


def shown_nominated_node(pod: Pod) -> str | None:
    """Return a Pod's `status.nominatedNodeName`: its nominated node, or the node on which it is assumed."""
    if pod.nominated is not None:
        return pod.nominated
    return None if pod.assumed is None else pod.node


def _pod_conditions(pod: Pod) -> list[dict[str, Any]]:
    conditions = []
    if pod.condition is not None:
        conditions.append(_render_condition("PodScheduled", pod.condition))
    if pod.disruption is not None:
        conditions.append(_render_condition("DisruptionTarget", pod.disruption))
    return conditions


def _show_readiness(pod: Pod, shown: dict[str, Any]) -> None:
    """Make a running Pod `Ready`, unless a client has set that condition or a readiness gate is not met."""
    status = shown["status"]
    conditions = status.get("conditions") or ()
    values = {each.get("type"): each.get("status") for each in conditions}
    if pod.terminal and values.get("Ready") == "True":
        status["conditions"] = [each for each in conditions if each.get("type") != "Ready"]
    elif pod.phase == "Running" and "Ready" not in values:
        met = [{"conditionType": kind} for kind, value in values.items() if value == "True"]
        if all(gate in met for gate in shown["spec"].get("readinessGates") or ()):
            since = status.get("startTime") or shown["metadata"].get("creationTimestamp")
            ready = {"type": "Ready", "status": "True", "lastTransitionTime": since}
            status["conditions"] = [*conditions, ready]


def _group_conditions(group: Group) -> list[dict[str, Any]]:
    """The conditions of a group. They have a message even if it is empty (metav1.Condition)."""
    found = {f"{group.kind}InitiallyScheduled": group.condition, "DisruptionTarget": group.disruption}
    return [
        _render_condition(kind, condition) | {"message": condition.message}
        for kind, condition in found.items()
        if condition is not None
    ]


def _render_condition(kind: str, condition: StatusCondition) -> dict[str, Any]:
    shown: dict[str, Any] = {
        "type": kind,
        "status": condition.status,
        "lastTransitionTime": rfc3339(condition.since),
    }
    if condition.reason:
        shown["reason"] = condition.reason
    if condition.message:
        shown["message"] = condition.message
    if condition.generation:
        shown["observedGeneration"] = condition.generation
    return shown


def _deletion_metadata(deletion: Deletion) -> dict[str, Any]:
    return {
        "deletionTimestamp": rfc3339(deletion.at + deletion.grace * 1_000_000),
        "deletionGracePeriodSeconds": deletion.grace,
    }
