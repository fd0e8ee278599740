"""The start of an entity's wait under the policy `gpu`, by the times of a real cluster.

The queue begins a wait when the log first shows that an entity can be tried. The cluster may know an earlier
beginning: the log may be new, or Kueue may have evicted the job and made its Pods again. So each pending Pod
has a `Wait` from the observer, which can move the beginning back, never forward. Pods without a `Wait`, as
in simulated clusters and older logs, move nothing. The Pods of a returning job also keep its wait
(`job_records`).

The rules of the policy read the results alone: `Entity.timestamp` and `Entity.admitted_us`.

If a Pod may have had gates whose removal ganger did not see, its wait counts from the scheduler's last
refusal in `managedFields`, or else from the present. A timestamp in the future, or more than a year old,
counts as the present.
"""

from ganger.domain.kube.policy import OLDEST
from ganger.domain.kube.times import EARLIEST, LATEST
from ganger.domain.objects import POD_GROUP, Group, Pod
from ganger.domain.queue.queue import Entity, QueueGate
from ganger.domain.state.gpu.idle_nominations import note_new_gate
from ganger.domain.state.gpu.job_records import carried_over_wait, goes_first_in_namespace
from ganger.domain.state.group_forest import Tree
from ganger.domain.state.state import State

_MAX_GPUS = 2**64 - 1
"""The largest number that a snapshot can store. Larger requests have the same rank in the queue."""


def set_gate_and_order(state: State, entity: Entity, gate: QueueGate | None, gpus: int, at: int) -> None:
    """Set the gate of `entity`, and the fields by which the policy orders it: its GPUs and its wait."""
    policy = state.gpu.policy
    if policy is not None:
        if entity.gate is not None and gate is None:
            entity.timestamp = at  # a gated job could not have started, so that time earns it no hold
        elif entity.gate is None and gate is not None:
            note_new_gate(state, entity, at)
    entity.gate = gate
    if policy is None or policy.order == OLDEST:
        entity.gpus = 0  # the sort key always has this field, and equal values leave the order to the age
    else:
        entity.gpus = min(gpus, _MAX_GPUS)
    entity.is_first_in_namespace = goes_first_in_namespace(state, entity)


def backdate_wait_start(state: State, entity: Entity, root: Group | None, newest: Pod) -> None:
    """Move the start of an entity's waiting time back to the earliest time that the cluster reports.

    `newest` is its pending Pod that was logged last.
    """
    wait = newest.wait
    entity.admitted_us = None
    if state.policy is None or entity.gate is not None:
        return
    # A job that Kueue has admitted waits since its Workload was created, which includes any earlier wait.
    is_admitted = wait is not None and bool(wait.admitted)
    if state.gpu.jobs and not is_admitted and (waited := carried_over_wait(state, entity, newest)):
        entity.timestamp = min(entity.timestamp, _pod_wait_start(newest) - waited)
    if wait is None:
        return
    entity.admitted_us = wait.admitted
    # The start moves back only if this Pod was waiting before it. So not each new Pod reads its whole gang.
    if wait.since < entity.timestamp:
        # All Pods that Kueue has admitted have the time of their Workload.
        since = wait.since if root is None or is_admitted else _gang_ready_time(state, entity, root)
        entity.timestamp = min(entity.timestamp, since)


def _gang_ready_time(state: State, entity: Entity, root: Group) -> int:
    """Return when a gang became schedulable: its group existed, with enough Pods, one pending, none gated."""
    pods = list(state.pending_pods_of(entity))
    times = [
        min(map(_pod_wait_start, pods)),
        *(pod.wait.since for pod in pods if pod.wait and pod.wait.ungated),
    ]
    minimum_reached_us = _minimum_reached_time(state, state.tree_of(entity))
    if minimum_reached_us != LATEST:  # else only its leaders are there
        times.append(minimum_reached_us)
    # The group of a gang that has no object of its own has the uid of one of its Pods.
    has_own_object = all(pod.kept_uid != root.kept_uid for pod in pods)
    if has_own_object:
        times.append(root.created_us)
    return max(times)


def _minimum_reached_time(state: State, tree: Tree) -> int:
    """Return when `tree` first had enough members for its minimum; LATEST if it still lacks some."""
    if tree.group.kind == POD_GROUP:
        members = state.members_of(tree.group.key)
        times = [EARLIEST] * len(members.bound)  # a member on a node has not delayed the pending ones
        times += [_pod_wait_start(state.pods[key]) for key in members.pending]
    else:
        times = [_minimum_reached_time(state, child) for child in tree.children]
    needed = tree.group.min_count
    if len(times) < needed:
        return LATEST
    return max(sorted(times)[:needed], default=EARLIEST)


def _pod_wait_start(pod: Pod) -> int:
    return pod.queued_us if pod.wait is None else pod.wait.since
