"""The terms on which a gang starts: its minimum, its topology and its followers, by its Pods and jobs.

The observer writes them into the group in the log. So the cycle needs no rule for Jobs or annotations, and
a log is decided again by the terms that it has.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from ganger.domain.log.unchecked_names import sanitize_name
from ganger.domain.observing.gangs.gang_members import (
    GangMember,
    GangMembers,
    is_ours,
    member_of,
    owner_uid_of,
    required_by,
)
from ganger.domain.observing.gangs.gang_owners import GangOwners, JobProgress
from ganger.domain.observing.journal import Journal
from ganger.domain.state.stored_manifests import (
    FOLLOWERS,
    MAX_FOLLOWERS,
    PREFERRED_TOPOLOGY_FIELD,
    REFUSED_BECAUSE,
    encode_preferred_topology,
)
from ganger.domain.workloads.jobs.summaries import ReadJob
from ganger.domain.workloads.read_kinds.field_selection import controlling_owner
from ganger.domain.workloads.trimming.required_topologies import TopologyRequirement, resolve_gang_topology
from ganger.domain.workloads.trimming.trimmed_objects import Source, TrimmedPod, TrimmedPodSpec

# The minimum of a gang, where it follows from its Pods and their Jobs.
#
# A gang without an object needs what its pending Pods say, so that a name can be used again while old Pods
# exist. That minimum stays until this run has started whole: a gang must not start in part. From then on it
# is at most the number of Pods that its Jobs still want, whatever has made them fewer: successes, failed
# indexes, or a lower parallelism. Before the start, only the Pods that Kueue has not admitted are taken off.
#
# Where the Jobs are not known, each Pod that has succeeded counts for the members with the same owner.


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


class GangTerms:
    """Follows the `members` of all gangs, and their jobs."""

    def __init__(self, journal: Journal) -> None:
        self.members = GangMembers(journal)
        self._owners = GangOwners(journal)
        self._loners = journal.open("loners", str, TrimmedPod)
        """Pending Pods of ganger without a gang. Their job can be seen later, and require a topology."""

    def put_pod(self, key: str, pod: TrimmedPod, group: str | None, schedules: Sequence[str]) -> list[str]:
        """Say what a Pod is now; return the groups that must be looked at again."""
        is_alone = group is None and not pod.spec.node_name and pod.metadata.owner_references
        if is_alone and not pod.metadata.deletion_timestamp and is_ours(pod.spec.scheduler_name, schedules):
            self._loners[key] = _trimmed(pod)
        else:
            self._loners.pop(key)
        return self._put_member(key, member_of(pod, group, schedules))

    def drop_pod(self, key: str) -> list[str]:
        """`put_pod` for a Pod that is gone."""
        self._loners.pop(key)
        return [*self._put_member(key, None), *self.members.drop(key)]

    def _put_member(self, key: str, member: GangMember | None) -> list[str]:
        before = self.members.get(key)
        if before == member:
            return []
        groups = self.members.put(key, member)
        if member is not None and member.was_placed and self._owners.progress_of(member.owner_uid):
            note_placed(self.members.of(member.group), self._owners)
        changed = (each for each in (before, member) if each is not None and not each.is_pending)
        shrunk = (each.group for each in changed if self._may_have_shrunk(each.owner_uid))
        return list(dict.fromkeys((*groups, *shrunk)))

    def _may_have_shrunk(self, owner_uid: str) -> bool:
        """Its minimum must follow also while no Pod waits, or the running gang would count as short."""
        job = self._owners.progress_of(owner_uid)
        return job is not None and job.may_have_shrunk

    def loners_below(self, kind: str, key: str) -> list[TrimmedPod]:
        """The Pods without a gang that need one, now that this job is known."""
        if not self._owners.requires_topology(kind, key):
            return []
        loners = (self._loners[name] for name in sorted(self._loners))
        return [each for each in loners if any(self._owners.required_by(owner_uid_of(each)))]

    def put_job(self, kind: str, key: str, source: Source | None, job: ReadJob | None) -> list[str]:
        """Say what an object is now, None if it is gone; return the groups that must be looked at again."""
        groups: set[str] = set()
        shrunk: set[str] = set()
        for owner in self._owners.put(kind, key, source, job):
            own = self.members.groups_of((owner.parent or "") if owner.not_admitted else owner.uid)
            groups |= own
            if owner.progress is not None:
                groups.add(owner.progress.gang or "")
                for group in sorted(own):  # its Pods can be seen before it
                    note_placed(self.members.of(group), self._owners)
                if self._may_have_shrunk(owner.uid):
                    shrunk |= own
            elif (
                owner.required or owner.preference or owner.later or self._owners.limits_inference(owner)
            ):  # its Pods can be further down
                groups.update(self.members)
        return sorted(shrunk.union(filter(self.members.has_pending, groups)))

    def gang_for_topology(self, pod: TrimmedPod, schedules: Sequence[str]) -> str | None:
        """The name of a gang for a Pod that names none, but requires a topology: one for each owner."""
        if not is_ours(pod.spec.scheduler_name, schedules):
            return None
        if not required_by(pod) and not any(self._owners.required_by(owner_uid_of(pod))):
            return None
        owner = controlling_owner(pod.metadata.owner_references) or f"Pod/{pod.metadata.name}"
        return sanitize_name(owner.replace("/", "-").lower())

    def applied_to(
        self,
        group: str,
        spec: Mapping[str, Any],
        *,
        has_object: bool = True,
        unplaceable: str = "",
        is_inferred: bool = False,
    ) -> dict[str, Any] | None:
        """The `spec` of a group with its terms; None if a minimum is unreadable.

        `unplaceable` is a field of its object that requires a topology without a node label.
        A gang that `is_inferred` from a Workload can have a lower minimum, or be none.
        """
        members, found = self.members.of(group), dict(spec)
        if "minCount" in (gang := spec.get("schedulingPolicy", {}).get("gang") or {}):
            minimum = minimum_of(members, self._owners, gang["minCount"], has_object=has_object)
            if minimum is None:
                return None
            most = inferred_minimum(members, self._owners, gang["minCount"]) if is_inferred else minimum
            if most is None:
                found["schedulingPolicy"] = {"basic": {}}
            else:
                minimum = min(minimum, most)
                found["schedulingPolicy"] = {"gang": {**gang, "minCount": minimum}}
                if followers := _followers_of(members, self._owners, minimum):
                    found[FOLLOWERS] = followers
        if ours := [each for each in members if each.is_ours and each.is_active]:
            required = [TopologyRequirement(unplaceable)] if unplaceable else []
            for each in ours:
                required += (*each.required, *self._owners.required_by(each.owner_uid))
            own = next(
                (each["key"] for each in (spec.get("schedulingConstraints") or {}).get("topology") or ()),
                None,
            )
            label, refusal = resolve_gang_topology(required, own)
            if label != own:
                found["schedulingConstraints"] = {"topology": [{"key": label}]}
            if refusal:
                found[REFUSED_BECAUSE] = refusal
            uids = sorted({each.owner_uid for each in ours})
            if preference := next((each for uid in uids for each in self._owners.preferred_by(uid)), None):
                found.setdefault(PREFERRED_TOPOLOGY_FIELD, encode_preferred_topology(preference))
        return found


def _followers_of(
    members: Mapping[GangMember, set[str]], owners: GangOwners, minimum: int
) -> list[dict[str, Any]]:
    """The Pods that the pending leaders of a gang still lack.

    Empty until the gang would have its `minimum` with them, so that not each leader changes the group.
    """
    leaders = {each.leader: each for each in members if each.leader is not None}
    if not leaders:
        return []
    made = Counter[str | None]()
    for each, pods in members.items():
        made[each.owner] += len(pods) * each.is_active
    terms: list[dict[str, Any]] = []
    for leader in sorted(leaders, key=lambda each: each.name):
        member = leaders[leader]
        if leader.of_set:  # its workers belong to a StatefulSet with its name
            count = leader.size - 1 - made[f"StatefulSet/{leader.name}"]
        else:
            job = owners.progress_of(member.owner_uid)
            count = 0 if job is None else job.wants(0) - made[member.owner]
        if count > 0 and (later := owners.later_than(leader, member.owner_uid)) is not None:
            term: dict[str, Any] = {"leader": leader.name, "count": count}
            if later.topology_key:
                term["topologyKey"] = later.topology_key
            if later.spec:
                term["spec"] = msgspec.json.decode(later.spec)
            terms.append(term)
    expected = sum(each["count"] for each in terms)
    return terms if minimum - made.total() <= expected <= MAX_FOLLOWERS else []


def _trimmed(pod: TrimmedPod) -> TrimmedPod:
    """What decides the gang of a Pod that names none."""
    metadata = replace(pod.metadata, annotations=None, labels=None)
    return TrimmedPod(metadata=metadata, spec=TrimmedPodSpec(scheduler_name=pod.spec.scheduler_name))


# The gang that is inferred from a Workload of Kueue: only the Pods that its job makes at once.
#
# A Workload has quota for all Pods that its job will ever have. Some of them are made only when others run:
# those of a StatefulSet, the submitter of a RayJob, a replicated job with `dependsOn`. A gang that counted
# them would wait for itself. The reader of each kind of job tells them by its `Order`, also where that job is
# inside another one, such as an AppWrapper.
#
# The followers of a leader are not such Pods. The policy `gpu` keeps room for them, so they count.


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
