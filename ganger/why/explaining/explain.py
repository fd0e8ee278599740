"""Explains why an object is placed, waits or is gated, from the State and its last attempt.

A pure function: the same State, time and attempt give the same analysis. The caller reads from the log
what is not in the State: the attempt that the verdict comes from (at position `attempt_at`) and the binding
of a Pod.
"""

from collections.abc import Mapping
from typing import Any

from ganger.domain.describing.figures import LogMoment, ObjectRef, VerdictKind
from ganger.domain.kube.times import rfc3339, rfc3339_micro
from ganger.domain.state.state import State
from ganger.why.explaining.analysis import Analysis
from ganger.why.explaining.groups import explain_group
from ganger.why.explaining.other_kinds import explain_kept, explain_node
from ganger.why.explaining.pods import explain_pod
from ganger.why.explaining.question import Binding, Evicted, Question, ref_of
from ganger.why.explaining.recorded_attempt import RecordedAttempt, attempt_part


def attempt_at(state: State, kind: str, key: str) -> int | None:
    """The position of the attempt that explains why an object waits; None if there is none.

    A Pod that was created after the last attempt of its group was not part of it.
    """
    if kind != "Pod":
        entity = state.entity_with(kind, key)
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

    `attempt` is the one at `attempt_at`, or else the one that bound the object. `binding` is that of a Pod;
    without it the Pod counts as created on its node. `next_step` says what comes next if another scheduler
    decides that. `unread_nodes` are missing from the State, but not from the cluster.
    """
    question = Question(state, now, attempt, binding, eviction, next_step, unread_nodes)
    match kind:
        case "Pod":
            return explain_pod(question, state.pods[key])
        case "PodGroup" | "CompositePodGroup":
            return explain_group(question, state.groups_of(kind)[key])
        case "Node":
            return explain_node(question, state.node_records[key])
        case _:
            return explain_kept(question, kind, state.other_objects[kind][key])


def explain_system_class(state: State, name: str, body: Mapping[str, Any], *, now: int) -> Analysis:
    """The analysis of a PriorityClass that every cluster has, with the manifest `body`."""
    return Analysis(
        object=ref_of("PriorityClass", name, body["metadata"]["uid"]),
        at=LogMoment(position=state.position, time=rfc3339_micro(now)),
        verdict=VerdictKind.PRESENT,
        note=f"it gives priority {body['value']}; every cluster has it",
    )


def explain_deleted(
    ref: ObjectRef, *, at: LogMoment, position: int, gone_us: int, attempt: RecordedAttempt | None
) -> Analysis:
    """An object that the event at `position` has deleted. `attempt` is the last one that concerned it."""
    return Analysis(
        object=ref,
        at=at,
        verdict=VerdictKind.DELETED,
        note=f"it was deleted at {rfc3339(gone_us)}, position {position}",
        attempts=0 if attempt is None else attempt.attempt.number,
        attempt=None if attempt is None else attempt_part(attempt),
        since=rfc3339_micro(gone_us),
    )
