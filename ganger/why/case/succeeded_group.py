"""Whether a group has succeeded, where only its life shows that, and not the Pods that it has now."""

from collections import Counter

from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import Group
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.why.case.case import Case


def has_succeeded_earlier(case: Case) -> bool:
    """Whether the group's life ends in a success, after which Pods were deleted or created."""
    return case.cached(_state_if_pods_do_not_tell) is LifeState.SUCCEEDED


def waits_for_lost_pods(case: Case) -> bool:
    """Whether the Pods that a group has left have succeeded, but others were lost before they did."""
    is_rest_done = bool(case.job.pods) and all(pod.phase == "Succeeded" for pod in case.job.pods)
    return is_rest_done and case.cached(_state_if_pods_do_not_tell) is LifeState.WAITING


def _state_if_pods_do_not_tell(case: Case) -> LifeState | None:
    """Ask the life only of a group that was scheduled and has no Pod on a node, since that reads the log."""
    group, job = case.record, case.job
    if not isinstance(group, Group) or case.forked_at is not None or job.bound:
        return None
    if any(part.facts for part in job.parts) or group.condition is None or group.condition.status != "True":
        return None
    succeeded = Counter(pod.group for pod in job.pods if pod.phase == "Succeeded")
    if job.pending and not succeeded:
        return None
    if not job.pending and case.state.forest.tree(group).has_minimum(succeeded.__getitem__):
        return None
    from ganger.history.stops import life_of_job

    life, _ = life_of_job(case.cluster, case.state, case.ref)
    return life.state


def describe_success(case: Case) -> str:
    late = len(case.job.pending)
    return "it has succeeded" + (
        f"; {count_noun(late, 'Pod')} came later, and cannot run alone" if late else ""
    )
