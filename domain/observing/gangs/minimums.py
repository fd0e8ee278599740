"""The minimum of a gang, where it follows from its Pods and their Jobs.

A gang without an object needs what its pending Pods say, so that a name can be used again while old Pods
exist. That minimum stays until this run has started whole: a gang must not start in part. From then on it is
at most the number of Pods that its Jobs still want, whatever has made them fewer: successes, failed indexes,
or a lower parallelism. Before the start, only the Pods that Kueue has not admitted are taken off.

Where the Jobs are not known, each Pod that has succeeded counts for the members with the same owner.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from ganger.domain.observing.gangs.gang_members import GangMember
from ganger.domain.observing.gangs.gang_owners import GangOwners, JobProgress

Members = Mapping[GangMember, set[str]]


def minimum_of(members: Members, owners: GangOwners, declared: int, *, has_object: bool) -> int | None:
    """How many of `members` must be pending or bound; None if a minimum is unreadable."""
    said = [_said_by(each, owners) for each in members if each.is_pending]
    if said and not has_object:
        if None in said:
            return None
        declared = max(each or 1 for each in said)
    active = [each for each in members if each.is_active and each.counts_ended]
    if not active:
        return declared
    if all(owners.progress_of(each.owner_uid) for each in active):
        wanted = _wanted_by_jobs(members, active, owners, declared)
    else:
        present = {(each.owner, each.owner_uid) for each in active if each.owner}
        ended = (each for each in members if each.succeeded and (each.owner, each.owner_uid) in present)
        wanted = declared - sum(len(members[each]) for each in ended)
    return min(declared, max(wanted, sum(len(members[each]) for each in active)))


def note_placed(members: Members, owners: GangOwners) -> None:
    """Let each Job with a Pod on a node remember how many Pods of its run have got one."""
    placed = [each for each in members if each.was_placed]
    jobs = _jobs_of_run(members, [each for each in members if each.is_active] or placed, owners)
    placed = [each for each in placed if each.owner_uid in jobs]
    number = sum(len(members[each]) for each in placed)
    for each in placed:
        owners.note_placed(each.owner_uid, number)


def _said_by(member: GangMember, owners: GangOwners) -> int | None:
    """A Job that requires a topology and names no gang needs a domain for all the Pods that it wants."""
    job = owners.progress_of(member.owner_uid) if member.names_no_gang else None
    return member.minimum if job is None else job.wants(0)


def _jobs_of_run(
    members: Members, present: Sequence[GangMember], owners: GangOwners
) -> dict[str, JobProgress]:
    """By uid. A Job that had ended before those of the `present` members were made has only used the name."""
    created = [job.created for each in present if (job := owners.progress_of(each.owner_uid)) is not None]
    if not created:
        return {}
    began, own = min(created), {each.owner_uid for each in present}
    uids = {each.owner_uid for each in members} | owners.naming(present[0].group.partition("@")[0])
    jobs = {uid: job for uid in uids if (job := owners.progress_of(uid)) is not None}
    return {uid: job for uid, job in jobs.items() if uid in own or job.ended is None or job.ended > began}


def _wanted_by_jobs(members: Members, active: Sequence[GangMember], owners: GangOwners, declared: int) -> int:
    """The Jobs of all `active` members are known."""
    jobs = _jobs_of_run(members, active, owners)
    if any(each.is_pending and not jobs[each.owner_uid].parallelism for each in active):
        return declared  # the Job is about to delete these Pods, or its resumption has not been seen yet
    succeeded = Counter[str]()
    for each, pods in members.items():
        succeeded[each.owner_uid] += len(pods) * each.succeeded
    wanted = sum(job.wants(succeeded[uid]) for uid, job in jobs.items())
    admitted = declared - sum(map(owners.not_admitted, jobs))
    has_succeeded = any(job.succeeded or succeeded[uid] for uid, job in jobs.items())
    if has_succeeded or all(jobs[each.owner_uid].has_started(admitted) for each in active):
        return wanted
    return max(wanted, admitted)
