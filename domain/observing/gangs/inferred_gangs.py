"""The gang that is inferred from a Workload of Kueue: only the Pods that its job makes at once.

A Workload has quota for all Pods that its job will ever have. Some of them are made only when others run:
those of a StatefulSet, the submitter of a RayJob, a replicated job with `dependsOn`. A gang that counted
them would wait for itself. The reader of each kind of job tells them by its `Order`, also where that job is
inside another one, such as an AppWrapper.

The followers of a leader are not such Pods. The policy `gpu` keeps room for them, so they count.
"""

from ganger.domain.observing.gangs.gang_owners import GangOwners
from ganger.domain.observing.gangs.minimums import Members


def inferred_minimum(members: Members, owners: GangOwners, declared: int) -> int | None:
    """At most how many Pods of a Workload for `declared` ones can wait for each other; None for no gang."""
    ours = [each for each in members if each.is_ours and each.is_active]
    if not ours:
        return declared
    jobs = {job.uid: job for each in ours for job in owners.line_of(each.owner_uid)}.values()
    if any(each.declines_gang for each in ours) or any(job.declines_gang for job in jobs):
        return None
    if stages := [stage for job in jobs for stage in job.stages]:
        begun = {"", *(each.owner.rpartition("-")[0] for each in ours if each.owner)}
        return sum(stage.size for stage in stages if stage.jobs in begun) or None
    # A Job makes further Pods for those that have succeeded. In a Pod group, they keep their places.
    done = (each for each in members if each.succeeded and owners.progress_of(each.owner_uid) is None)
    return max(declared - sum(len(members[each]) for each in done), sum(len(members[each]) for each in ours))
