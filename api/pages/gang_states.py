"""The state of each gang in a list: the verdict of `ganger get`, with ended gangs told from placed gangs."""

import enum
from collections import Counter
from collections.abc import Mapping
from typing import Any

from ganger.domain.objects import Group
from ganger.domain.state.state import State
from ganger.explaining.question import Question, count_ended_pods_by_group, group_verdict
from ganger.history.group_endings import state_from_life
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.read_kinds.gang_queues import VOLCANO_POD_GROUP
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.why.doors.pages import condition_of, has_finished, worker_cluster, workload_of_group
from ganger.worker.cluster_view import ClusterView


class GangState(enum.StrEnum):
    """The states, in the order of the list."""

    WAITING = "waiting"
    PARTLY_SCHEDULED = "partly-scheduled"
    SCHEDULED = "scheduled"
    ELSEWHERE = "elsewhere"
    """MultiKueue has sent it to another cluster."""
    EMPTY = "empty"
    """It has no Pods, and nothing shows whether it has ended or gets new Pods."""
    FAILED = "failed"
    FINISHED = "finished"


class GangStates:
    """Describes many groups, and counts the Pods only once. Use it before the State changes."""

    def __init__(self, cluster: ClusterView, state: State, now: int) -> None:
        self._cluster = cluster
        self._state = state
        self._question = Question(state, now, None, None)
        self._counts = state.member_counts()
        self._ended = count_ended_pods_by_group(state)
        self._failed = Counter(pod.group for pod in state.pods.values() if pod.phase == "Failed")

    def state_of(self, group: Group) -> GangState:
        life = state_from_life(self._cluster, self._state, group)
        if life is LifeState.SUCCEEDED:
            return GangState.FINISHED
        if life is LifeState.WAITING and any(self._ended[leaf] for leaf in self._leaves(group)):
            return GangState.WAITING
        entity = self._state.entity_of_group(group.kind, group.key)
        verdict = group_verdict(self._question, group, entity, self._ended)
        if not self._count_live_pods(group):
            return self._state_without_live_pods(group, has_ended_pods=verdict is VerdictKind.SCHEDULED)
        if verdict is VerdictKind.WAITING_ON_BINDING or not self._state.has_bound_pods(group):
            return GangState.WAITING
        has_foreign_pods = any(self._state.members_of(leaf).foreign for leaf in self._leaves(group))
        if verdict is VerdictKind.SCHEDULED and self._has_minimum(group) and not has_foreign_pods:
            return GangState.SCHEDULED
        return GangState.PARTLY_SCHEDULED

    def describe_pods(self, group: Group) -> str:
        """Return a text such as `2 of 3 on nodes, 1 failed`, or `none`."""
        leaves = self._leaves(group)
        failed = sum(self._failed[leaf] for leaf in leaves)
        parts = []
        if live := self._count_live_pods(group):
            parts.append(f"{sum(map(self._counts.placed, leaves))} of {live} on nodes")
        if succeeded := sum(map(self._counts.succeeded, leaves)):
            parts.append(f"{succeeded} succeeded")
        if failed:
            parts.append(f"{failed} failed")
        return ", ".join(parts) or "none"

    def _state_without_live_pods(self, group: Group, *, has_ended_pods: bool) -> GangState:
        has_failed_pods = any(self._failed[leaf] for leaf in self._leaves(group))
        has_failed = has_failed_pods and not self._has_minimum(group)
        if workload := workload_of_group(self._state, group):
            return _state_of_workload(workload, has_failed=has_failed)
        if has_ended_pods:
            return GangState.FAILED if has_failed else GangState.FINISHED
        return GangState.WAITING if self._awaits_first_pods(group) else GangState.EMPTY

    def _awaits_first_pods(self, group: Group) -> bool:
        if not group.foreign:
            return group.condition is None or group.condition.status != "True"
        manifest = find_manifest(self._state, VOLCANO_POD_GROUP, group.key) or {}
        return (manifest.get("status") or {}).get("phase") in ("Pending", "Inqueue")

    def _has_minimum(self, group: Group) -> bool:
        return self._state.forest.tree(group).has_minimum(self._counts.working_or_succeeded)

    def _count_live_pods(self, group: Group) -> int:
        members = map(self._state.members_of, self._leaves(group))
        return sum(each.created_count + len(each.foreign) for each in members)

    def _leaves(self, group: Group) -> tuple[str, ...]:
        return tuple(self._state.leaf_group_keys(group.kind, group.key))


def _state_of_workload(workload: Mapping[str, Any], *, has_failed: bool) -> GangState:
    """Return the state of a Workload of Kueue without live Pods. `has_failed` is what its ended Pods show."""
    if has_finished(workload):
        is_reported_failed = condition_of(workload, "Finished").get("reason") == "Failed"
        return GangState.FAILED if has_failed or is_reported_failed else GangState.FINISHED
    if worker_cluster(workload):
        return GangState.ELSEWHERE
    is_admitted = condition_of(workload, "Admitted").get("status") == "True"
    return GangState.FAILED if has_failed and is_admitted else GangState.WAITING
