"""Compares an Event of Cluster Autoscaler with what has happened since.

It repeats an Event at most every five minutes, and writes none while the Pod's node is on its way.
"""

from collections.abc import Sequence
from typing import Final

from ganger.domain.kube.pod_shape import PodShape
from ganger.domain.kube.times import SECOND
from ganger.interpreting.findings.finding import Quoted
from ganger.interpreting.workloads.controllers.disk_affinity import shape_with_disks
from ganger.interpreting.workloads.controllers.node_groups import (
    NodeGroups,
    group_obstacle,
    node_groups_for,
    skip_reason,
)
from ganger.interpreting.workloads.read_kinds.autoscaler_status import NodeGroup, autoscaler_status
from ganger.interpreting.workloads.reporters.cluster_autoscaler import (
    FAILURE,
    REFUSAL,
    SKIP_REASONS,
    ScaleUpAnswer,
    count_refusal_reasons,
    growth_answer,
    parse_scale_up_event,
)
from ganger.why.case.case import Case
from ganger.why.checks.common.node_health import is_node_ready

_LAST_LOOP_US: Final = 60 * SECOND
"""How much later than its last status the autoscaler's last loop may have written an Event."""


def current_answer(case: Case, shape: PodShape, answer: ScaleUpAnswer) -> ScaleUpAnswer | None:
    """Return what now holds in place of the answer to a Pod; None if it is over and nothing has followed."""
    if _has_fallen_silent_after(case, answer.said):
        return None
    groups = node_groups_for(case.state, shape)
    if answer.coming:
        return _current_scale_up(case, groups, answer)
    if (status := autoscaler_status(case.state)) and status.is_halted:
        return None  # it has not looked at the Pod since the halt
    if answer.said.reason == FAILURE:
        return _later_growth(groups, answer) or answer
    if answer.said.reason != REFUSAL:
        return answer
    if groups.all:
        return _current_refusal(groups, answer)
    return None if _has_grown_since(case, shape, answer.said.last) else answer


def _has_fallen_silent_after(case: Case, said: Quoted) -> bool:
    """Whether the status is stale. A later Event shows an autoscaler that runs, but writes no status."""
    status = autoscaler_status(case.state)
    if status is None or (last_write := status.silent_since_us) is None:
        return False
    return said.last <= last_write + _LAST_LOOP_US


def _current_scale_up(case: Case, groups: NodeGroups, answer: ScaleUpAnswer) -> ScaleUpAnswer | None:
    named = [each for each in groups.all if each.name in answer.groups]
    if any(each.is_scaling_up for each in named):
        return answer
    if failed := next((each for each in named if each.is_in_backoff), None):
        failure = answer._replace(coming=(), obstacles=(group_obstacle(failed),))
        return _later_growth(groups, answer) or failure
    new_nodes = _suitable_nodes_since(case, groups, answer.said.last)
    has_arrived = sum(is_node_ready(case, each) for each in new_nodes) >= answer.node_count
    return None if named or has_arrived else answer


def _later_growth(groups: NodeGroups, failed: ScaleUpAnswer) -> ScaleUpAnswer | None:
    """Return the scale-up that follows a failed one. A group that grew before does so for other Pods."""
    growing = [each for each in groups.candidates if _grows_since(each, failed.said.last)]
    later = [each for each in growing if (each.scale_up_since_us or failed.said.last) >= failed.said.last]
    return _answer_of_status(failed, later) if later else None


def _current_refusal(groups: NodeGroups, answer: ScaleUpAnswer) -> ScaleUpAnswer | None:
    """End a refusal if a suitable group grows, or if a group that it skipped is no longer skipped."""
    reasons = count_refusal_reasons(answer.said.message)
    growing = [each for each in groups.candidates if _grows_since(each, answer.said.last)]
    still_skipped = [each for each in groups.all if skip_reason(each) and each not in growing]
    is_lifted = len(still_skipped) < sum(reasons[each] for each in SKIP_REASONS)
    if not is_lifted:
        growing = list(filter(groups.is_known_to_suit, growing))
    if growing:
        return _answer_of_status(answer, growing)
    return None if is_lifted and not all(map(skip_reason, groups.candidates)) else answer


def _grows_since(group: NodeGroup, time_us: int) -> bool:
    if (since := group.scale_up_since_us) is None:
        return group.is_scaling_up and not group.is_at_maximum
    # The status shows a scale-up one loop late, which is also when the Pods beyond the maximum are refused.
    return group.is_scaling_up and (since > time_us + SECOND or not group.is_at_maximum)


def _answer_of_status(old: ScaleUpAnswer, growing: Sequence[NodeGroup]) -> ScaleUpAnswer:
    since = min(each.scale_up_since_us or old.said.last for each in growing)
    said = Quoted(by=old.said.by, reason="", message="", since=since, last=since)
    return growth_answer(said, [(each.name, each.ready, each.target) for each in growing])


def _has_grown_since(case: Case, shape: PodShape, time_us: int) -> bool:
    """Whether an equal Pod got a later scale-up, or more suitable nodes came than were on their way."""
    scale_ups = case.cached(_scale_ups_by_shape).get(shape, {})
    if any(time > time_us for time in scale_ups):
        return True
    since = min(scale_ups, default=time_us + SECOND)
    groups = node_groups_for(case.state, shape)
    has_more_nodes = len(_suitable_nodes_since(case, groups, since)) > sum(scale_ups.values())
    return has_more_nodes and bool(_suitable_nodes_since(case, groups, time_us + SECOND))


def _scale_ups_by_shape(case: Case) -> dict[PodShape, dict[int, int]]:
    """Return the number of nodes in each scale-up for the job's Pods, by its time."""
    by_shape: dict[PodShape, dict[int, int]] = {}
    for pod in case.job.pods:
        for answer in map(parse_scale_up_event, case.kube_events_about(pod.uid)):
            if answer and answer.coming:
                by_shape.setdefault(shape_with_disks(case.state, pod), {})[answer.said.last] = (
                    answer.node_count
                )
    return by_shape


def _suitable_nodes_since(case: Case, groups: NodeGroups, time_us: int) -> list[str]:
    """Return the suitable nodes from that time on, without those that a remedy adds in a test."""
    records = (case.original or case).state.node_records
    names = (each.name for each in groups.suitable_nodes if each.name in records)
    return [name for name in names if records[name].created_us >= time_us]
