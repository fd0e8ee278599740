"""Holds: the nodes that the policy `gpu` reserves for waiting gangs. `scheduling/gpu/holds` decides them."""

from msgspec.structs import replace

from ganger.domain.errors import CorruptLog
from ganger.domain.kube.policy import FAIR
from ganger.domain.log import events as ev
from ganger.domain.state.gpu.part import HeldNodes
from ganger.domain.state.objects import Pod
from ganger.domain.state.queue import LastOutcome
from ganger.domain.state.state import State


def nodes_held(state: State, held: ev.NodesHeld, _: int, at: int) -> None:
    part, entity = state.gpu, state.queue.entities.get(held.entity)
    if entity is None:
        raise CorruptLog(f"{held.entity} cannot hold nodes: it is not in the queue")
    before = part.holds.pop(held.entity, None) or HeldNodes((), at, part.turns.get(entity.namespace, 0))
    if held.room and part.policy is not None:
        part.holds[held.entity] = replace(before, room=held.room)


def drop_ended_holds(state: State, after: ev.Payload, at: int) -> None:
    """A hold ends without an event of its own when its gang starts, preempts, is gated or is gone.

    If the gang has got its nodes by the attempt `after`, its namespace has had its turn.
    """
    part = state.gpu
    for name in list(part.holds):
        entity = state.queue.entities.get(name)
        if entity is None or entity.gate is not None or entity.verdict is not LastOutcome.REJECTED:
            del part.holds[name]
            if entity and isinstance(after, ev.GroupAttempted) and part.policy and part.policy.order == FAIR:
                waiting = state.queue.ungated.lines
                part.turns = {each: ended for each, ended in part.turns.items() if each in waiting}
                part.turns[entity.namespace] = at


def count_passes(state: State, pod: Pod, node: str, *, has_come: bool) -> None:
    """`pod` has come to `node`, or has left it. Count the higher priorities that pass the holds there.

    The count begins again whenever another Pod leaves, since the hold has then made progress.
    """
    holds, root = state.gpu.holds, state.group_of(state.entity_name(pod))
    priority = pod.spec.priority if root is None else root.priority
    for name, held in holds.items():
        entity = state.queue.entities.get(name)
        if entity is None or all(each.node != node for each in held.room):
            continue
        if priority <= entity.priority:
            holds[name] = held if has_come else replace(held, passed_by=())
        elif has_come and (job := state.entity_name(pod)) not in held.passed_by:
            wanted = state.pods.get(held.room[0].pod)
            if state.gpus_of(pod) or not (wanted and state.gpus_of(wanted)):
                holds[name] = replace(held, passed_by=(*held.passed_by, job)[-HeldNodes.FUTILE_AFTER :])
