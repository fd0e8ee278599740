"""The terms on which a gang starts: its minimum, its topology and its followers, by its Pods and jobs.

The observer logs them with the group. So the cycle needs no rule for Jobs or annotations, and
a log is decided again by the terms that it has.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from ganger.domain.events.unchecked_names import sanitize_name
from ganger.domain.state.stored_manifests import (
    FOLLOWERS,
    MAX_FOLLOWERS,
    PREFERRED_TOPOLOGY_FIELD,
    REFUSED_BECAUSE,
    encode_preferred_topology,
)
from ganger.interpreting.observing.gangs.gang_members import (
    GangMember,
    GangMembers,
    is_ganger_scheduler,
    owner_uid_of,
    required_topologies,
    to_gang_member,
)
from ganger.interpreting.observing.gangs.gang_owners import BatchJobProgress, GangOwners
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.workloads.jobs.summaries import ParsedJob
from ganger.interpreting.workloads.read_kinds.field_selection import controlling_owner
from ganger.interpreting.workloads.trimming.required_topologies import (
    TopologyRequirement,
    resolve_gang_topology,
)
from ganger.interpreting.workloads.trimming.trimmed_objects import Source, TrimmedPod, TrimmedPodSpec

# The minimum of a gang, where it follows from its Pods and their Jobs.
#
# A gang without an object needs what its pending Pods declare, so that a name can be used again while old
# Pods exist. That minimum stays until this run has started whole: a gang must not start in part. From then on
# it is at most the number of Pods that its Jobs still want, whatever has made them fewer: successes, failed
# indexes, or a lower parallelism. Before the start, only the Pods that Kueue has not admitted are taken off.
#
# Where the Jobs are not known, each Pod that has succeeded counts for the members with the same owner.


Members = Mapping[GangMember, set[str]]


def effective_minimum(members: Members, owners: GangOwners, declared: int, *, has_object: bool) -> int | None:
    """Return a gang's current minCount, lowered if fewer Pods are still wanted; None if unreadable."""
    minimums = [_minimum_declared_by(each, owners) for each in members if each.is_pending]
    if minimums and not has_object:
        if None in minimums:
            return None
        declared = max(each or 1 for each in minimums)
    active = [each for each in members if each.is_active and each.counts_ended]
    if not active:
        return declared
    if all(owners.progress_of(each.owner_uid) for each in active):
        wanted = _count_wanted_pods(members, active, owners, declared)
    else:
        present = {(each.owner, each.owner_uid) for each in active if each.owner}
        ended = (each for each in members if each.succeeded and (each.owner, each.owner_uid) in present)
        wanted = declared - sum(len(members[each]) for each in ended)
    return min(declared, max(wanted, sum(len(members[each]) for each in active)))


def record_placed_counts(members: Members, owners: GangOwners) -> None:
    """Record on each Job with a placed Pod how many Pods of the gang's current run were placed."""
    placed = [each for each in members if each.was_placed]
    jobs = _jobs_of_current_run(members, [each for each in members if each.is_active] or placed, owners)
    placed = [each for each in placed if each.owner_uid in jobs]
    number = sum(len(members[each]) for each in placed)
    for each in placed:
        owners.record_placed_count(each.owner_uid, number)


def _minimum_declared_by(member: GangMember, owners: GangOwners) -> int | None:
    """Return the gang minimum that a Pod declares; if it names no gang, its Job's wanted Pod count."""
    job = owners.progress_of(member.owner_uid) if member.names_no_gang else None
    return member.minimum if job is None else job.count_wanted_pods(0)


def _jobs_of_current_run(
    members: Members, present: Sequence[GangMember], owners: GangOwners
) -> dict[str, BatchJobProgress]:
    """Return a gang's Jobs by uid, except those that ended before the given Pods' Jobs were created."""
    created = [job.created for each in present if (job := owners.progress_of(each.owner_uid)) is not None]
    if not created:
        return {}
    began, own = min(created), {each.owner_uid for each in present}
    uids = {each.owner_uid for each in members} | owners.job_uids_naming_gang(
        present[0].group.partition("@")[0]
    )
    jobs = {uid: job for uid in uids if (job := owners.progress_of(uid)) is not None}
    return {uid: job for uid, job in jobs.items() if uid in own or job.ended is None or job.ended > began}


def _count_wanted_pods(
    members: Members, active: Sequence[GangMember], owners: GangOwners, declared: int
) -> int:
    """Count the Pods that the gang's Jobs still want. The Jobs of all `active` members must be known."""
    jobs = _jobs_of_current_run(members, active, owners)
    if any(each.is_pending and not jobs[each.owner_uid].parallelism for each in active):
        return declared  # the Job is about to delete these Pods, or its resumption has not been seen yet
    succeeded = Counter[str]()
    for each, pods in members.items():
        succeeded[each.owner_uid] += len(pods) * each.succeeded
    wanted = sum(job.count_wanted_pods(succeeded[uid]) for uid, job in jobs.items())
    admitted = declared - sum(map(owners.count_pods_not_admitted, jobs))
    has_succeeded = any(job.succeeded or succeeded[uid] for uid, job in jobs.items())
    if has_succeeded or all(jobs[each.owner_uid].has_started_with_minimum(admitted) for each in active):
        return wanted
    return max(wanted, admitted)


class GangTerms:
    """Tracks the Pods and jobs of all gangs, to derive each gang's minimum, topology and follower Pods."""

    def __init__(self, journal: Journal) -> None:
        self.members = GangMembers(journal)
        self._owners = GangOwners(journal)
        self._loners = journal.open_dict("loners", str, TrimmedPod)
        """Pending Pods of ganger without a gang. Their job can be seen later, and require a topology."""

    def put_pod(self, key: str, pod: TrimmedPod, group: str | None, schedules: Sequence[str]) -> list[str]:
        """Record a Pod; return the groups that must be recomputed."""
        is_alone = group is None and not pod.spec.node_name and pod.metadata.owner_references
        if (
            is_alone
            and not pod.metadata.deletion_timestamp
            and is_ganger_scheduler(pod.spec.scheduler_name, schedules)
        ):
            self._loners[key] = _trim_to_gang_fields(pod)
        else:
            self._loners.pop(key)
        return self._put_member(key, to_gang_member(pod, group, schedules))

    def drop_pod(self, key: str) -> list[str]:
        """Forget a Pod that is gone; return the groups that must be recomputed."""
        self._loners.pop(key)
        return [*self._put_member(key, None), *self.members.drop(key)]

    def _put_member(self, key: str, member: GangMember | None) -> list[str]:
        before = self.members.get(key)
        if before == member:
            return []
        groups = self.members.put(key, member)
        if member is not None and member.was_placed and self._owners.progress_of(member.owner_uid):
            record_placed_counts(self.members.pod_keys_by_member(member.group), self._owners)
        changed = (each for each in (before, member) if each is not None and not each.is_pending)
        shrunk = (each.group for each in changed if self._job_may_have_shrunk(each.owner_uid))
        return list(dict.fromkeys((*groups, *shrunk)))

    def _job_may_have_shrunk(self, owner_uid: str) -> bool:
        """Return whether a Job may want fewer Pods than before, so its gang's minimum needs updating."""
        job = self._owners.progress_of(owner_uid)
        return job is not None and job.may_have_shrunk

    def pods_now_needing_gang(self, kind: str, key: str) -> list[TrimmedPod]:
        if not self._owners.requires_topology(kind, key):
            return []
        loners = (self._loners[name] for name in sorted(self._loners))
        return [each for each in loners if any(self._owners.required_topologies(owner_uid_of(each)))]

    def put_job(self, kind: str, key: str, source: Source | None, job: ParsedJob | None) -> list[str]:
        """Record a job, None if it is gone; return the groups that must be recomputed."""
        groups: set[str] = set()
        shrunk: set[str] = set()
        for owner in self._owners.put(kind, key, source, job):
            owner_groups = self.members.groups_of_owner(
                (owner.parent or "") if owner.not_admitted else owner.uid
            )
            groups |= owner_groups
            if owner.progress is not None:
                groups.add(owner.progress.gang or "")
                for group in sorted(owner_groups):  # its Pods can be seen before it
                    record_placed_counts(self.members.pod_keys_by_member(group), self._owners)
                if self._job_may_have_shrunk(owner.uid):
                    shrunk |= owner_groups
            elif (
                owner.required or owner.preference or owner.later or self._owners.shrinks_inferred_gang(owner)
            ):  # its Pods can be further down
                groups.update(self.members)
        return sorted(shrunk.union(filter(self.members.has_pending_member, groups)))

    def gang_name_for_topology_pod(self, pod: TrimmedPod, schedules: Sequence[str]) -> str | None:
        """Derive a gang name from the owner of a ganger Pod that requires a topology; else return None."""
        if not is_ganger_scheduler(pod.spec.scheduler_name, schedules):
            return None
        if not required_topologies(pod) and not any(self._owners.required_topologies(owner_uid_of(pod))):
            return None
        owner = controlling_owner(pod.metadata.owner_references) or f"Pod/{pod.metadata.name}"
        return sanitize_name(owner.replace("/", "-").lower())

    def group_spec_with_terms(
        self,
        group: str,
        spec: Mapping[str, Any],
        *,
        has_object: bool = True,
        unplaceable: str = "",
        is_inferred: bool = False,
    ) -> dict[str, Any] | None:
        """Return `spec` with the gang's minimum, topology and followers; None if a minimum is unreadable.

        `unplaceable` names a field of the gang's object that requires a topology but gives no node label.
        With `is_inferred` (from a Kueue Workload), the minimum may be lowered or the gang policy dropped.
        """
        members, result = self.members.pod_keys_by_member(group), dict(spec)
        if "minCount" in (gang := spec.get("schedulingPolicy", {}).get("gang") or {}):
            minimum = effective_minimum(members, self._owners, gang["minCount"], has_object=has_object)
            if minimum is None:
                return None
            most = inferred_minimum(members, self._owners, gang["minCount"]) if is_inferred else minimum
            if most is None:
                result["schedulingPolicy"] = {"basic": {}}
            else:
                minimum = min(minimum, most)
                result["schedulingPolicy"] = {"gang": {**gang, "minCount": minimum}}
                if followers := _followers_not_yet_created(members, self._owners, minimum):
                    result[FOLLOWERS] = followers
        if ours := [each for each in members if each.is_ours and each.is_active]:
            required = [TopologyRequirement(unplaceable)] if unplaceable else []
            for each in ours:
                required += (*each.required, *self._owners.required_topologies(each.owner_uid))
            spec_key = next(
                (each["key"] for each in (spec.get("schedulingConstraints") or {}).get("topology") or ()),
                None,
            )
            label, refusal = resolve_gang_topology(required, spec_key)
            if label != spec_key:
                result["schedulingConstraints"] = {"topology": [{"key": label}]}
            if refusal:
                result[REFUSED_BECAUSE] = refusal
            uids = sorted({each.owner_uid for each in ours})
            if preference := next(
                (each for uid in uids for each in self._owners.preferred_topologies(uid)), None
            ):
                result.setdefault(PREFERRED_TOPOLOGY_FIELD, encode_preferred_topology(preference))
        return result


def _followers_not_yet_created(
    members: Mapping[GangMember, set[str]], owners: GangOwners, minimum: int
) -> list[dict[str, Any]]:
    """List the Pods that operators will create once the gang's pending leader Pods are scheduled.

    The list is empty until they would complete the gang's minimum, to avoid an update per leader.
    """
    leaders = {each.leader: each for each in members if each.leader is not None}
    if not leaders:
        return []
    active_by_owner = Counter[str | None]()
    for each, pods in members.items():
        active_by_owner[each.owner] += len(pods) * each.is_active
    terms: list[dict[str, Any]] = []
    for leader in sorted(leaders, key=lambda each: each.name):
        member = leaders[leader]
        if leader.of_set:  # its workers belong to a StatefulSet with its name
            count = leader.size - 1 - active_by_owner[f"StatefulSet/{leader.name}"]
        else:
            job = owners.progress_of(member.owner_uid)
            count = 0 if job is None else job.count_wanted_pods(0) - active_by_owner[member.owner]
        if count > 0 and (later := owners.follower_spec_of(leader, member.owner_uid)) is not None:
            term: dict[str, Any] = {"leader": leader.name, "count": count}
            if later.topology_key:
                term["topologyKey"] = later.topology_key
            if later.spec:
                term["spec"] = msgspec.json.decode(later.spec)
            terms.append(term)
    expected = sum(each["count"] for each in terms)
    return terms if minimum - active_by_owner.total() <= expected <= MAX_FOLLOWERS else []


def _trim_to_gang_fields(pod: TrimmedPod) -> TrimmedPod:
    metadata = replace(pod.metadata, annotations=None, labels=None)
    return TrimmedPod(metadata=metadata, spec=TrimmedPodSpec(scheduler_name=pod.spec.scheduler_name))


# The gang that is inferred from a Workload of Kueue: only the Pods that its job makes at once.
#
# A Workload has quota for all Pods that its job will ever have. Some of them are made only when others run:
# those of a StatefulSet, the submitter of a RayJob, a replicated job with `dependsOn`. A gang that counted
# them would wait for itself. The reader of each kind of job identifies them by its `Order`, also where that
# job is inside another one, such as an AppWrapper.
#
# The followers of a leader are not such Pods. The policy `gpu` keeps room for them, so they count.


def inferred_minimum(members: Members, owners: GangOwners, declared: int) -> int | None:
    """Return the gang minimum for a Kueue Workload: the Pods created at once. None if it is no gang."""
    ours = [each for each in members if each.is_ours and each.is_active]
    if not ours:
        return declared
    jobs = {job.uid: job for each in ours for job in owners.owner_chain(each.owner_uid)}.values()
    if any(each.declines_gang for each in ours) or any(job.declines_gang for job in jobs):
        return None
    if stages := [stage for job in jobs for stage in job.stages]:
        begun = {"", *(each.owner.rpartition("-")[0] for each in ours if each.owner)}
        return sum(stage.size for stage in stages if stage.jobs in begun) or None
    # A Job makes further Pods for those that have succeeded. In a Pod group, they still count.
    done = (each for each in members if each.succeeded and owners.progress_of(each.owner_uid) is None)
    return max(declared - sum(len(members[each]) for each in done), sum(len(members[each]) for each in ours))
