"""Whether a group has succeeded, where only its life shows that, and not the Pods that it has now."""

from ganger.domain.kube.wording import by_count, count_noun
from ganger.domain.objects import Group
from ganger.history.group_endings import state_from_life
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.why.case.case import Case


def has_succeeded_earlier(case: Case) -> bool:
    """Whether the group's life ends in a success, after which Pods were deleted or created.

    Spare Pods that are enough to be scheduled get an explanation of their own, although the job has ended.
    """
    group = case.record
    has_spares = isinstance(group, Group) and len(case.job.pending) >= max(group.min_count, 1)
    return not has_spares and case.cached(_state_if_pods_do_not_tell) is LifeState.SUCCEEDED


def waits_for_lost_pods(case: Case) -> bool:
    """Whether the Pods that a group has left have succeeded, but others were lost before they did."""
    is_rest_done = bool(case.job.pods) and all(pod.phase == "Succeeded" for pod in case.job.pods)
    return is_rest_done and case.cached(_state_if_pods_do_not_tell) is LifeState.WAITING


def _state_if_pods_do_not_tell(case: Case) -> LifeState | None:
    group = case.record
    if not isinstance(group, Group) or case.forked_at is not None:
        return None
    if case.job.bound or any(part.facts for part in case.job.parts):
        return None
    return state_from_life(case.cluster, case.state, group)


def describe_success(case: Case) -> str:
    late = len(case.job.pending)
    return "it has succeeded" + (
        f"; {count_noun(late, 'Pod')} {by_count(late, 'is', 'are')} left, and cannot run alone"
        if late
        else ""
    )
