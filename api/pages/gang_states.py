"""The state of each gang in a list: how its job stands, and while it has Pods, whether they have nodes."""

import enum
from collections import Counter
from collections.abc import Iterable
from typing import Final

from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import Group
from ganger.domain.state.state import State
from ganger.explaining.question import Question, count_ended_pods_by_group, group_verdict
from ganger.history.group_endings import needs_life_to_tell
from ganger.history.stops import life_of_job, view_of_run
from ganger.interpreting.describing.figures.verdicts import VerdictKind
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.interpreting.workloads.read_kinds.gang_queues import VOLCANO_POD_GROUP
from ganger.interpreting.workloads.read_kinds.objects import find_manifest
from ganger.report.rows import JobRow
from ganger.why.doors.pages import condition_of, has_finished, worker_cluster, workload_of_group
from ganger.worker.cluster_view import ClusterView


class GangState(enum.StrEnum):
    """The states, in the order of the list."""

    WAITING = "waiting"
    PARTLY_SCHEDULED = "partly-scheduled"
    SCHEDULED = "scheduled"
    ELSEWHERE = "elsewhere"
    """MultiKueue has sent it to another cluster."""
    SUSPENDED = "suspended"
    """Its job is suspended, or its Workload is deactivated."""
    EMPTY = "empty"
    """It has no Pods, and nothing shows whether it has ended or gets new Pods."""
    FAILED = "failed"
    FINISHED = "finished"


_WHATEVER_ITS_PODS: Final = {
    LifeState.SUCCEEDED: GangState.FINISHED,
    LifeState.FAILED: GangState.FAILED,
    LifeState.SUSPENDED: GangState.SUSPENDED,
}


class GangStates:
    """Describes many groups, and counts the Pods only once. Use it before the State changes.

    `jobs` are the report's rows, the oldest first. The life of a gang that has none is read from the log.
    """

    def __init__(self, cluster: ClusterView, state: State, now: int, jobs: Iterable[JobRow] = ()) -> None:
        self._job_states = {job.ref: job.state for job in jobs}
        self._cluster = cluster
        self._state = state
        self._question = Question(state, now, None, None)
        self._counts = state.member_counts()
        self._ended = count_ended_pods_by_group(state)
        self._failed = Counter(pod.group for pod in state.pods.values() if pod.phase == "Failed")

    def state_of(self, group: Group) -> GangState:
        if reported := self._reported_by_queue(group):
            return reported
        life = self._state_of_job(group)
        if life is not None and life in _WHATEVER_ITS_PODS:
            return _WHATEVER_ITS_PODS[life]
        if not self._count_live_pods(group):
            return GangState.WAITING if life is LifeState.WAITING else GangState.EMPTY
        entity = self._state.entity_of_group(group.kind, group.key)
        verdict = group_verdict(self._question, group, entity, self._ended)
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

    def _reported_by_queue(self, group: Group) -> GangState | None:
        """A queue can be done with a gang that has no Pods here, although its job goes on."""
        if self._count_live_pods(group):
            return None
        workload = workload_of_group(self._state, group) or {}
        if has_finished(workload):
            has_failed = condition_of(workload, "Finished").get("reason") == "Failed"
            return GangState.FAILED if has_failed or self._has_failed_pods(group) else GangState.FINISHED
        if worker_cluster(workload):
            return GangState.ELSEWHERE
        volcano = find_manifest(self._state, VOLCANO_POD_GROUP, group.key) or {}
        return GangState.EMPTY if (volcano.get("status") or {}).get("phase") == "Completed" else None

    def _has_failed_pods(self, group: Group) -> bool:
        return any(self._failed[leaf] for leaf in self._leaves(group)) and not self._has_minimum(group)

    def _state_of_job(self, group: Group) -> LifeState | None:
        """Return None instead of reading the log for a gang whose Pods show how it stands."""
        ref = Ref.parse(group.subject)
        if known := self._job_states.get(view_of_run(self._cluster, self._state, ref).ref):
            return known
        if self._count_live_pods(group) and not needs_life_to_tell(self._state, group):
            return None
        life, _ = life_of_job(self._cluster, self._state, ref)
        return life.state

    def _has_minimum(self, group: Group) -> bool:
        return self._state.forest.tree(group).has_minimum(self._counts.working_or_succeeded)

    def _count_live_pods(self, group: Group) -> int:
        members = map(self._state.members_of, self._leaves(group))
        return sum(each.created_count + len(each.foreign) for each in members)

    def _leaves(self, group: Group) -> tuple[str, ...]:
        return tuple(self._state.leaf_group_keys(group.kind, group.key))
