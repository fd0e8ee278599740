"""A group that has succeeded, although its Pods of today do not show that."""

from ganger.domain.kube.wording import count_noun
from ganger.domain.objects import Group
from ganger.interpreting.workloads.jobs.reader import is_active
from ganger.interpreting.workloads.lives.ending import LifeState
from ganger.why.case.case import Case


def has_succeeded_earlier(case: Case) -> bool:
    """Whether the group's life ends in a success, after which Pods were deleted or created."""
    group, job = case.record, case.job
    if not isinstance(group, Group) or case.forked_at is not None or job.bound:
        return False
    if any(part.facts for part in job.parts) or group.condition is None or group.condition.status != "True":
        return False
    has_minimum = case.state.forest.tree(group).has_minimum(case.state.member_counts().succeeded)
    if has_minimum and job.pods and not any(map(is_active, job.pods)):
        return False
    if job.pending and not any(pod.phase == "Succeeded" for pod in job.pods):
        return False
    from ganger.history.stops import life_of_job

    life, _ = life_of_job(case.cluster, case.state, case.ref)
    return life.state is LifeState.SUCCEEDED


def describe_success(case: Case) -> str:
    late = len(case.job.pending)
    return "it has succeeded" + (
        f"; {count_noun(late, 'Pod')} came later, and cannot run alone" if late else ""
    )
