"""Explains why an object is placed, waits or is gated, from the State and its last attempt.

A pure function: the same State, time and attempt give the same analysis. The caller reads from the log
what is not in the State: the attempt that the verdict comes from (at position `last_attempt_position`) and
the binding of a Pod.
"""

from collections.abc import Mapping
from typing import Any

from ganger.domain.kube.node_facts import NodeFacts
from ganger.domain.kube.resources import PODS, to_quantity
from ganger.domain.kube.taints import format_taint
from ganger.domain.kube.times import rfc3339, rfc3339_micro
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.domain.objects import NodeRecord, StoredObject
from ganger.domain.state.state import State
from ganger.explaining.analysis import Analysis
from ganger.explaining.groups import explain_group
from ganger.explaining.misfits.volumes import describe_claim_binding
from ganger.explaining.pods import explain_pod
from ganger.explaining.question import Binding, Evicted, Question, build_object_ref
from ganger.explaining.recorded_attempt import RecordedAttempt, summarize_attempt
from ganger.interpreting.describing.figures.node_use import Capacity, OnNode
from ganger.interpreting.describing.figures.references import LogMoment, ObjectRef
from ganger.interpreting.describing.figures.verdicts import VerdictKind


def last_attempt_position(state: State, kind: str, key: str) -> int | None:
    """Return the log position of the scheduling attempt that explains why an object waits, or None.

    A Pod that was created after the last attempt of its group was not part of it.
    """
    if kind != "Pod":
        entity = state.entity_of_group(kind, key)
        return None if entity is None else entity.last_attempt or None
    pod = state.pods.get(key)
    entity = None if pod is None else state.entity_of(pod)
    if pod is None or entity is None or pod.arrival > entity.snapshot:
        return None
    return entity.last_attempt or None


def explain(
    state: State,
    kind: str,
    key: str,
    *,
    now: int,
    attempt: RecordedAttempt | None = None,
    binding: Binding | None = None,
    eviction: Evicted | None = None,
    next_step: str = "",
    unread_nodes: frozenset[str] = frozenset(),
) -> Analysis:
    """The analysis of the object at `now` (microseconds). Raises KeyError if it does not exist.

    `attempt` is the scheduling attempt that last refused or bound the object. A Pod without a `binding`
    counts as created on its node. `next_step` says what comes next if another scheduler decides that.
    `unread_nodes` are missing from the State, but not from the cluster.
    """
    question = Question(state, now, attempt, binding, eviction, next_step, unread_nodes)
    match kind:
        case "Pod":
            return explain_pod(question, state.pods[key])
        case "PodGroup" | "CompositePodGroup":
            return explain_group(question, state.groups_of_kind(kind)[key])
        case "Node":
            return _explain_node(question, state.node_records[key])
        case _:
            return _explain_unscheduled_kind(question, kind, state.other_objects[kind][key])


def explain_built_in_object(state: State, name: str, body: Mapping[str, Any], *, now: int) -> Analysis:
    gives = f"it gives priority {body['value']}; " if "value" in body else ""
    return Analysis(
        object=build_object_ref(body["kind"], name, body["metadata"]["uid"]),
        at=LogMoment(position=state.position, time=rfc3339_micro(now)),
        verdict=VerdictKind.PRESENT,
        note=f"{gives}every cluster has it",
    )


def explain_deleted(
    ref: ObjectRef, *, at: LogMoment, position: int, gone_us: int, attempt: RecordedAttempt | None
) -> Analysis:
    """Return the analysis of a deleted object: when it was deleted, and its last scheduling attempt."""
    return Analysis(
        object=ref,
        at=at,
        verdict=VerdictKind.DELETED,
        note=f"it was deleted at {rfc3339(gone_us)}, position {position}",
        attempts=0 if attempt is None else attempt.attempt.number,
        attempt=None if attempt is None else summarize_attempt(attempt),
        since=rfc3339_micro(gone_us),
    )


def _explain_node(question: Question, record: NodeRecord) -> Analysis:
    """Explain a node: its capacity, its Pods, and its cordon or taints."""
    state = question.state
    facts = state.nodes.facts(record.key)
    pods = sorted(
        (pod for pod in state.pods.values() if pod.node == record.key and not pod.terminal),
        key=lambda pod: pod.arrival,
    )
    note = f"{count_noun(len(pods), 'Pod')} {by_count(len(pods), 'is', 'are')} on it"
    if facts.unschedulable:
        note += "; it is cordoned (spec.unschedulable)"
    if facts.taints:
        note += f"; its taints are {', '.join(map(format_taint, facts.taints))}"
    return Analysis(
        object=build_object_ref("Node", record.key, record.uid),
        at=question.at,
        verdict=VerdictKind.UNSCHEDULABLE if facts.unschedulable else VerdictKind.PRESENT,
        note=note,
        bound=(OnNode(node=record.key, pods=tuple(pod.key for pod in pods)),) if pods else (),
        since=rfc3339_micro(record.created_us),
        capacity=_node_capacities(state, facts),
    )


def _node_capacities(state: State, facts: NodeFacts) -> tuple[Capacity, ...]:
    """Return the allocatable, used and free amount of each resource of a node, `pods` first."""
    used = state.nodes.used(facts.name)
    capacity = []
    for resource in sorted(facts.allocatable, key=lambda name: (name != PODS, name)):
        has, taken = int(facts.allocatable[resource]), used.get(resource, 0)
        capacity.append(
            Capacity(
                name=resource,
                allocatable=to_quantity(resource, has),
                used=to_quantity(resource, taken),
                free=to_quantity(resource, max(has - taken, 0)),
            )
        )
    return tuple(capacity)


def _explain_unscheduled_kind(question: Question, kind: str, stored: StoredObject) -> Analysis:
    note = "it exists; this kind of object is not scheduled"
    if kind == "PriorityClass":
        note = f"it gives priority {question.state.priority_classes[stored.key].value}"
    if kind == "PersistentVolumeClaim":
        note = _volume_claim_note(question.state, stored.key)
    return Analysis(
        object=build_object_ref(kind, stored.key, stored.uid),
        at=question.at,
        verdict=VerdictKind.PRESENT,
        note=note,
        since=rfc3339_micro(stored.created_us),
    )


def _volume_claim_note(state: State, key: str) -> str:
    note = f"it {describe_claim_binding(state, state.volumes.claims[key])}"
    pods = {
        *state.claims.cluster.users.get(key, ()),
        *state.claims.pending_pods_of(f"PersistentVolumeClaim/{key}"),
    }
    return f"{note}; used by Pod {first_few(sorted(pods))}" if pods else note
