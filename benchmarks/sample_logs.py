"""Sample logs: gangs of four that are created, start, run and end, one after the other."""

from collections.abc import Callable, Iterator
from functools import partial
from itertools import count, islice
from typing import Any
from uuid import NAMESPACE_OID, uuid5

from msgspec import Raw
from msgspec.structs import asdict

from benchmarks.harness import sized
from ganger.domain.events import (
    ClusterObserved,
    GroupAttempted,
    GroupFinding,
    NodeAdded,
    PodAdded,
    PodBound,
    PodDeleted,
    PodGroupAdded,
    PodGroupDeleted,
    PodPlaced,
    PodUpdated,
    VerdictObserved,
)
from ganger.domain.events.envelope import Draft, canonical_json
from ganger.domain.events.upcasters import EVENT_READER, encode_event_for_append
from ganger.domain.kube.times import SECOND, parse_rfc3339, rfc3339
from ganger.domain.reducer import fold
from ganger.domain.scheduler_version import SCHEDULER
from ganger.domain.state.state import State
from ganger.store.append import EventBatch
from ganger.store.log import EventLog
from ganger.store.log_reader import LogReader

GANG = 4
EVENTS_A_GANG = 2 + 3 * GANG
LIVE_GANGS = sized(1_000, tiny=10)
"""How many gangs run at the same time. Each new gang replaces the oldest one."""
NODES = sized(500, tiny=10)
BORN = "2026-01-01T00:00:00Z"


def sample_log(events: int, others: Callable[[], int] = lambda: 0) -> Iterator[Draft]:
    """The first `events` events of a cluster of `NODES` nodes with such gangs.

    `others` returns how many other events were appended between them so far.
    """
    return (encode_event_for_append(payload, actor="bench") for payload in islice(_payloads(others), events))


def running(nodes: int, gangs: int) -> Iterator[Draft]:
    """The events of a cluster with so many nodes and running gangs, which were created once a second.

    Each gang has `EVENTS_A_GANG` events.
    """
    for number in range(nodes):
        yield encode_event_for_append(_node_added(number), actor="bench")
    position = nodes
    for gang in range(gangs):
        for payload in _one_gang(gang, position, nodes, born=rfc3339(parse_rfc3339(BORN) + gang * SECOND)):
            position += 1
            yield encode_event_for_append(payload, actor="bench")


def gpu_jobs() -> Iterator[EventBatch]:
    """One batch a minute without end, in which a gang starts and an old one ends. Each Pod has one GPU."""
    position = 0
    for gang in count():
        at = parse_rfc3339(BORN) + gang * 60 * SECOND
        payloads = [] if gang else [_node_added(number, _GPU_NODE) for number in range(NODES)]
        payloads += _one_gang(gang, position + len(payloads), born=rfc3339(at), template=_GPU_POD)
        if gang >= LIVE_GANGS:
            payloads += _end_of_gang(gang - LIVE_GANGS)
        position += len(payloads)
        yield EventBatch(
            drafts=[encode_event_for_append(payload, actor="bench") for payload in payloads], at=at
        )


def recorded_jobs(nodes: int, live_gangs: int) -> Iterator[EventBatch]:
    """Yield a record without end. Every ten seconds, a gang is rejected, and then replaces the oldest."""
    for gang in count():
        at = parse_rfc3339(BORN) + gang * 10 * SECOND
        payloads: list[Any] = []
        if gang == 0:
            payloads += [ClusterObserved(source="api"), *map(_node_added, range(nodes))]
        for payload in _one_gang(gang, 0, nodes, born=rfc3339(at)):
            match payload:
                case GroupAttempted():
                    payloads += _verdicts(gang, nodes, at)
                    if gang >= live_gangs:
                        payloads += _end_of_gang(gang - live_gangs, nodes)
                case PodBound():
                    payloads.append(PodPlaced(**asdict(payload)))
                case _:
                    payloads.append(payload)
        yield EventBatch(drafts=[encode_event_for_append(each, actor="observer") for each in payloads], at=at)


def _verdicts(gang: int, nodes: int, at: int) -> Iterator[VerdictObserved]:
    name = f"job-{gang:06}"
    full_nodes = 1 + gang % (nodes - 1)
    reasons = f"{full_nodes} Insufficient cpu, {nodes - full_nodes} node(s) had untolerated taint(s)"
    message = f"0/{nodes} nodes are available: {reasons}."
    verdict = partial(
        VerdictObserved, message=message, reason="Unschedulable", scheduler="default-scheduler", since=at
    )
    for index in range(GANG):
        pod = f"{name}-{index}"
        yield verdict(
            condition="PodScheduled", group=f"default/{name}", subject=f"Pod/default/{pod}", uid=_uid(pod)
        )
    yield verdict(condition="PodGroupInitiallyScheduled", subject=f"PodGroup/default/{name}", uid=_uid(name))


def filled(log: EventLog, drafts: Iterator[Draft]) -> EventLog:
    """`log`, with `drafts` appended in large batches."""
    while batch := list(islice(drafts, 10_000)):
        log.append(batch, at=0)
    return log


def folded(log: LogReader) -> State:
    return fold(State(), (EVENT_READER.decode_event(event.type, event.line) for event in log.read()))


def _payloads(others: Callable[[], int]) -> Iterator[Any]:
    position = 0
    for number in range(NODES):
        position += 1
        yield _node_added(number)
    gang = 0
    while True:
        for payload in _one_gang(gang, position + others()):
            position += 1
            yield payload
        if gang >= LIVE_GANGS:
            for payload in _end_of_gang(gang - LIVE_GANGS):
                position += 1
                yield payload
        gang += 1


def _node_added(number: int, status: dict[str, Any] | None = None) -> NodeAdded:
    return NodeAdded(
        key=_node(number), object=_manifest("Node", _node(number), None, {}, status or _ALLOCATABLE)
    )


def _one_gang(
    gang: int, position: int, nodes: int = NODES, born: str = BORN, template: dict[str, Any] | None = None
) -> Iterator[Any]:
    name = f"job-{gang:06}"
    group = f"default/{name}"
    policy = {"schedulingPolicy": {"gang": {"minCount": GANG}}, **_PRIORITY, "disruptionMode": {"single": {}}}
    yield PodGroupAdded(key=group, object=_manifest("PodGroup", name, "default", policy, {}, born))
    pods = [f"{name}-{index}" for index in range(GANG)]
    for pod in pods:
        spec = {**(template or _POD), "schedulingGroup": {"podGroupName": name}}
        yield PodAdded(
            key=f"default/{pod}", group=group, object=_manifest("Pod", pod, "default", spec, {}, born)
        )
    found = GroupFinding(
        created=GANG,
        group=f"PodGroup/{group}",
        minimum=GANG,
        placed=GANG,
        policy="gang",
        scheduled=GANG,
        status="Success",
    )
    yield GroupAttempted(
        at=0,
        entity=f"PodGroup/{group}",
        groups=(found,),
        number=1,
        outcome="scheduled",
        scheduler=SCHEDULER,
        snapshot=position + 1 + GANG,
    )
    for index, pod in enumerate(pods):
        yield PodBound(group=group, node=_node_of(gang, index, nodes), pod=f"default/{pod}", uid=_uid(pod))
    for index, pod in enumerate(pods):
        yield _status(group, pod, _node_of(gang, index, nodes), "Running", born)


def _end_of_gang(gang: int, nodes: int = NODES) -> Iterator[Any]:
    name = f"job-{gang:06}"
    group = f"default/{name}"
    for index in range(GANG):
        yield _status(group, f"{name}-{index}", _node_of(gang, index, nodes), "Succeeded")
    for index in range(GANG):
        pod = f"{name}-{index}"
        yield PodDeleted(group=group, key=f"default/{pod}", node=_node_of(gang, index, nodes), uid=_uid(pod))
    yield PodGroupDeleted(key=group, uid=_uid(name))


_ALLOCATABLE = {"allocatable": {"cpu": "64", "memory": "256Gi", "pods": "110"}}
_PRIORITY = {"priority": 0, "preemptionPolicy": "PreemptLowerPriority"}
_POD = {
    "containers": [
        {"name": "main", "image": "app", "resources": {"requests": {"cpu": "1", "memory": "2Gi"}}},
    ],
    "restartPolicy": "Always",
    "schedulerName": "default-scheduler",
    "terminationGracePeriodSeconds": 30,
    **_PRIORITY,
}
_GPU_NODE = {"allocatable": {**_ALLOCATABLE["allocatable"], "nvidia.com/gpu": "8"}}
_GPU_POD = {
    **_POD,
    "containers": [{"name": "main", "image": "app", "resources": {"requests": {"nvidia.com/gpu": "1"}}}],
}


def _node(number: int) -> str:
    return f"node-{number:04}"


def _node_of(gang: int, index: int, nodes: int = NODES) -> str:
    return _node((gang * GANG + index) % nodes)


def _uid(name: str) -> str:
    return str(uuid5(NAMESPACE_OID, name))


def _status(group: str, pod: str, node: str, phase: str, born: str = BORN) -> PodUpdated:
    status = Raw(canonical_json({"phase": phase, "startTime": born}))
    return PodUpdated(group=group, key=f"default/{pod}", node=node, status=status)


def _manifest(
    kind: str,
    name: str,
    namespace: str | None,
    spec: dict[str, Any],
    status: dict[str, Any],
    born: str = BORN,
) -> Raw:
    metadata: dict[str, Any] = {"name": name, "uid": _uid(name), "creationTimestamp": born}
    if namespace is not None:
        metadata["namespace"] = namespace
    if kind == "Pod":
        metadata["generation"] = 1
    return Raw(canonical_json({"kind": kind, "metadata": metadata, "spec": spec, "status": status}))
