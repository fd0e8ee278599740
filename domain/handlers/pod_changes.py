"""The steps by which a handler adds, changes, binds or deletes a Pod.

The State counts each Pod: in its group, on its node, and in the indexes of claims. `State.remove_pod` takes
out exactly what `State.add_pod` has put in, but only if the fields by which it counts have not changed in
between. So handlers call neither, and change these fields in a `PodChange`.
"""

from collections.abc import Iterable

from ganger.domain import events as ev
from ganger.domain.errors import CorruptLog
from ganger.domain.objects import (
    NodeAbsence,
    Pod,
    scheduled_condition,
)
from ganger.domain.state import queueing_hints as hints
from ganger.domain.state.conditions import (
    incomplete_tree_condition,
    is_incomplete_condition_due,
)
from ganger.domain.state.requeueing import (
    retry_nominated_to,
    run_queueing_hints,
    update_entity_after_binding,
)
from ganger.domain.state.state import State


class PodChange:
    """Keeps a Pod out of the State's counts while its fields change.

        with PodChange(state, pod):
            pod.phase = "Failed"

    The Pod leaves the counts when the PodChange is created, and returns at the end of the block or with
    `finish`. So a handler can take many Pods out, change the rules by which they are counted, and then finish
    each change.
    """

    __slots__ = ("_state", "pod")

    def __init__(self, state: State, pod: Pod) -> None:
        self._state = state
        self.pod = pod
        state.remove_pod(pod)

    def finish(self) -> None:
        self._state.add_pod(self.pod)

    def __enter__(self) -> None:
        return None

    def __exit__(self, error_type: object, error: object, traceback: object) -> None:
        if error_type is None:  # after an error, the State must not be used any more
            self.finish()


def insert_pod(state: State, pod: Pod) -> None:
    state.pods[pod.key] = pod
    state.add_pod(pod)


def drop_pod(state: State, pod: Pod) -> None:
    state.remove_pod(pod)
    del state.pods[pod.key]
    if state.own_pods is not None:
        state.own_pods.remove(pod.key)


def require_pod(state: State, key: str, uid: str | None) -> Pod:
    """Return a Pod whose fields may be changed. Raises CorruptLog if it is missing, or has another uid."""
    pod = state.pods.get(key)
    if pod is None:
        raise CorruptLog(f"there is no Pod {key}")
    if uid is not None and pod.uid != uid:
        raise CorruptLog(f"Pod {key} has uid {pod.uid}, not {uid}")
    return pod if state.own_pods is None else state.writable_pod(key)


def bind_pod(state: State, bound: ev.PodBound | ev.PodAssumed, position: int, at: int) -> None:
    """Put a Pod on the node that ganger has chosen for it."""
    pod = require_pod(state, bound.pod, bound.uid)
    if pod.node is not None:
        raise CorruptLog(f"cannot bind Pod {pod.key} to {bound.node}: it is on {pod.node}")
    if bound.node not in state.node_records:
        raise CorruptLog(f"cannot bind Pod {pod.key} to {bound.node}: there is no such node")
    put_on_node(state, pod, bound.node, position, at)


def put_on_node(state: State, pod: Pod, node: str, position: int, at: int) -> None:
    """Put `pod`, which has no node, on `node`, and bring the queue up to date."""
    nominated = pod.nominated if pod.key in state.nominated else None
    state.bind(pod, str(state.intern_node_name(node)))
    pod.revision, pod.wait = position, None
    pod.condition = scheduled_condition(at)
    run_queueing_hints(state, pod, pod.spec, nominated, node, position, bound=True)
    retry_nominated_to(state, node, position)
    hints.wake_preemptors_of_unit(state, pod, position)
    if pod.group is None:
        state.queue.drop(pod.subject)
    else:
        update_entity_after_binding(state, pod, pod.group, position, at)


def update_absent_nodes(state: State, node: str | None, position: int, at: int) -> None:
    """Track whether Pods are still assigned to a node that does not exist, in `State.absent`."""
    if node is None or node in state.node_records:
        return
    if not state.nodes.pods(node):
        state.absent.pop(node, None)
    elif node not in state.absent:
        state.absent[node] = NodeAbsence(position, at)


def store_incomplete_conditions(state: State, pods: Iterable[str], position: int, at: int) -> None:
    for key in pods:
        if store_incomplete_condition(state, state.pods[key], at):
            state.pods[key].revision = position


def store_incomplete_condition(state: State, pod: Pod, at: int) -> bool:
    """Write the "incomplete group tree" condition to the Pod if it is due; return whether it was.

    The condition is normally computed on demand, so it must be saved before a change removes its cause.
    """
    entity = None if pod.group is None else state.entity_of(pod)
    if entity is None or not is_incomplete_condition_due(entity, at):
        return False
    state.writable_pod(pod.key).condition = incomplete_tree_condition(state, entity, pod)
    return True
