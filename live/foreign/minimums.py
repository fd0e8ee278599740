"""The minimum of a gang, where it follows from its Pods and their Jobs.

A gang without an object needs what its pending Pods say, so that a name can be used again while old Pods
exist. A Job with more completions than its parallelism runs in waves, and the last one can be smaller. So
once members have succeeded, the minimum is at most the number of Pods that the Jobs still want. Where those
are not known, each Pod that has succeeded counts for the members with the same owner.
"""

from collections import Counter
from collections.abc import Mapping, Sequence

from ganger.live.foreign.gang_members import GangMember
from ganger.live.foreign.gang_owners import GangOwners


def minimum_of(
    members: Mapping[GangMember, set[str]], owners: GangOwners, declared: int, *, has_object: bool
) -> int | None:
    """How many of `members` must be pending or bound; None if a minimum is unreadable."""
    said = [_said_by(each, owners) for each in members if each.is_pending]
    if said and not has_object:
        if None in said:
            return None
        declared = max(each or 1 for each in said)
    active = [each for each in members if each.is_active and each.counts_ended]
    if not active:
        return declared
    wanted = _wanted_by_jobs(members, active, owners, declared)
    if wanted is None:
        present = {(each.owner, each.owner_uid) for each in active if each.owner}
        ended = (each for each in members if each.succeeded and (each.owner, each.owner_uid) in present)
        wanted = declared - sum(len(members[each]) for each in ended)
    return min(declared, max(wanted, sum(len(members[each]) for each in active)))


def _said_by(member: GangMember, owners: GangOwners) -> int | None:
    """A Job that requires a topology and names no gang needs a domain for all the Pods that it wants."""
    job = owners.progress_of(member.owner_uid) if member.names_no_gang else None
    return member.minimum if job is None else job.wants(0)


def _wanted_by_jobs(
    members: Mapping[GangMember, set[str]], active: Sequence[GangMember], owners: GangOwners, declared: int
) -> int | None:
    """`declared` as long as no member has succeeded. None if an active member is not of a known Job."""
    uids = {each.owner_uid for each in members} | owners.naming(active[0].group.partition("@")[0])
    jobs = {uid: job for uid in uids if (job := owners.progress_of(uid)) is not None}
    if any(each.owner_uid not in jobs for each in active):
        return None
    # A Job that had ended before the present ones were made has only used the same name.
    began = min(jobs[each.owner_uid].created for each in active)
    jobs = {uid: job for uid, job in jobs.items() if job.ended is None or job.ended > began}
    succeeded = Counter[str]()
    for each, pods in members.items():
        succeeded[each.owner_uid] += len(pods) * each.succeeded
    if not any(job.succeeded or succeeded[uid] for uid, job in jobs.items()):
        return declared
    return sum(job.wants(succeeded[uid]) for uid, job in jobs.items())
