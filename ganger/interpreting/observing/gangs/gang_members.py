"""The Pods of each gang, as far as its minimum and its topology follow from them."""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from ganger.domain.kube.job_indexes import JOB_NAME, JOB_UID
from ganger.domain.kube.profile import DEFAULT_SCHEDULER, GANGER_SCHEDULER
from ganger.domain.objects import TERMINAL_PHASES
from ganger.interpreting.observing.gangs.leaders import Leader, to_leader
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.workloads.gang_systems.labelled import PodLabelGangAdapter
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
from ganger.interpreting.workloads.read_kinds.field_selection import controlling_owner
from ganger.interpreting.workloads.trimming.required_topologies import (
    TopologyRequirement,
    pod_topology_requirements,
)
from ganger.interpreting.workloads.trimming.trimmed_objects import TrimmedPod

_ASSUMED_SCHEDULER: Final = GANGER_SCHEDULER
"""The scheduler name assumed for a record or a dump, which has none but must give the same answers."""


class GangMember(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The fields of a Pod that determine its gang's minimum and topology. Persisted in this order.

    Pods of other schedulers are tracked only if they are pending or have succeeded.
    """

    group: str
    owner: str | None
    succeeded: bool
    minimum: int | None = None
    """The gang's minimum as a pending member declares it; None if that is unreadable."""
    counts_ended: bool = False
    """Whether its scheduler counts the members that have succeeded."""
    owner_uid: str = ""
    is_ours: bool = False
    is_bound: bool = False
    is_terminating: bool = False
    created: str = ""
    required: tuple[TopologyRequirement, ...] = ()
    names_no_gang: bool = False
    """Whether it is a pending member by its owner alone."""
    leader: Leader | None = None
    """Only of a pending one, and only where ganger schedules: a record does not know the policy."""
    failed: bool = False
    """Whether it has failed on a node. It only shows that its run has started."""
    declines_gang: bool = False

    @property
    def without_creation_time(self) -> GangMember:
        """A copy that is equal for all Pods of one template."""
        return msgspec.structs.replace(self, created="") if self.created else self

    @property
    def is_active(self) -> bool:
        return not (self.succeeded or self.failed or self.is_terminating)

    @property
    def was_placed(self) -> bool:
        """Whether the Pod has finished, or is bound to a node and not terminating."""
        return self.succeeded or self.failed or (self.is_bound and not self.is_terminating)

    @property
    def is_pending(self) -> bool:
        return self.is_active and not self.is_bound


def is_ganger_scheduler(scheduler: str | None, schedules: Sequence[str]) -> bool:
    return (scheduler or DEFAULT_SCHEDULER) in (schedules or (_ASSUMED_SCHEDULER,))


def owner_uid_of(pod: TrimmedPod) -> str:
    """Return the uid of the Pod's controller, or else of its first owner; empty without an owner."""
    owners = pod.metadata.owner_references
    return next((each for each in owners if each.controller), owners[0]).uid if owners else ""


def owner_and_uid_of(pod: TrimmedPod) -> tuple[str | None, str]:
    """Return the Pod's owner as `Kind/name`, and its uid. An orphaned Job Pod has both in its labels."""
    owner, labels = controlling_owner(pod.metadata.owner_references), pod.metadata.labels or {}
    if owner is None and JOB_NAME in labels and JOB_UID in labels:
        return f"Job/{labels[JOB_NAME]}", labels[JOB_UID]
    return owner, owner_uid_of(pod)


def required_topologies(pod: TrimmedPod) -> tuple[TopologyRequirement, ...]:
    if not (annotations := pod.metadata.annotations):
        return ()
    return tuple(
        pod_topology_requirements(annotations, pod.metadata.labels or {}, pod.spec.node_selector or {})
    )


def to_gang_member(pod: TrimmedPod, group: str | None, schedules: Sequence[str]) -> GangMember | None:
    """Return `pod` as a member of `group`; None if it does not affect that gang's minimum or topology."""
    if group is None:
        return None
    metadata, ours = pod.metadata, is_ganger_scheduler(pod.spec.scheduler_name, schedules)
    succeeded, is_bound = pod.status.phase == "Succeeded", bool(pod.spec.node_name)
    is_terminating = bool(metadata.deletion_timestamp)
    failed = pod.status.phase == "Failed"
    if failed and (not ours or not is_bound or is_terminating):
        return None
    if not ours and (pod.spec.scheduling_group or (not succeeded and (is_bound or is_terminating))):
        return None
    owner, owner_uid = owner_and_uid_of(pod)
    if succeeded or failed:
        return GangMember(group, owner, succeeded, owner_uid=owner_uid, failed=failed)
    adapter = None if is_bound else next((each for each in ADAPTERS if each.gang_name_of(pod)), None)
    minimum = 1 if adapter is None else (gang := adapter.gang_implied_by(pod)) and gang.minimum
    if not ours:
        return GangMember(
            group, owner, False, minimum or None, isinstance(adapter, PodLabelGangAdapter), owner_uid
        )
    return GangMember(
        group,
        owner,
        succeeded=False,
        minimum=minimum or None,
        counts_ended=True,
        owner_uid=owner_uid,
        is_ours=True,
        is_bound=is_bound,
        is_terminating=is_terminating,
        created=metadata.creation_timestamp or "",
        required=required_topologies(pod),
        names_no_gang=not is_bound and adapter is None,
        leader=None if is_bound or is_terminating else to_leader(pod),
        declines_gang=metadata.opts_out_of_gang,
    )


class GangMembers:
    """An index of the member Pods of all gangs. Equal members are grouped, to make large gangs cheap."""

    def __init__(self, journal: Journal) -> None:
        self._members = journal.open_dict("gangMembers", str, GangMember)
        self._left = journal.open_dict("leftGang", str, bool)
        """The Pods that name a gang, but belong to an earlier run of it."""
        self._pods: dict[str, dict[GangMember, set[str]]] = {}
        self._by_owner: dict[str, set[GangMember]] = {}
        for pod, member in self._members.items():
            self._add_to_indexes(pod, member)

    def __iter__(self) -> Iterator[str]:
        """The groups that have members."""
        return iter(self._pods)

    def pod_keys_by_member(self, group: str) -> Mapping[GangMember, set[str]]:
        """Return the keys of a gang's Pods, grouped by member data that is equal but for creation time."""
        return self._pods.get(group, {})

    def get(self, pod: str) -> GangMember | None:
        return self._members.get(pod)

    def groups_of_owner(self, owner_uid: str) -> set[str]:
        return {each.group for each in self._by_owner.get(owner_uid, ())}

    def has_pending_member(self, group: str) -> bool:
        return any(each.is_pending for each in self.pod_keys_by_member(group))

    def is_from_earlier_run(self, pod: str) -> bool:
        return pod in self._left

    def mark_as_from_earlier_run(self, pod: str) -> None:
        self._left[pod] = True

    def put(self, pod: str, member: GangMember | None) -> list[str]:
        """Store a Pod's gang membership (None removes it); return the groups that must be recomputed."""
        before = self._members.get(pod)
        if before == member:
            return []
        if before is not None:
            self._remove(pod, before)
        if member is not None:
            self._members[pod] = member
            self._add_to_indexes(pod, member)
        groups = [each.group for each in (before, member) if each is not None and self._may_change_gang(each)]
        if (
            before is not None
            and before.succeeded
            and any(each.is_active for each in self.pod_keys_by_member(before.group))
        ):
            groups.append(before.group)  # else the members that still run would seem too few
        return list(dict.fromkeys(groups))

    def _may_change_gang(self, changed: GangMember) -> bool:
        """Return whether adding or removing this member can change a gang that has pending Pods.

        If an equal member is present, that matters only in a gang with leaders or succeeded Pods.
        """
        members = self.pod_keys_by_member(changed.group)
        is_news = len(members.get(changed.without_creation_time, ())) <= 1
        return (
            is_news or any(each.succeeded or each.leader for each in members)
        ) and self.has_pending_member(changed.group)

    def move_pod_to_group(self, pod: str, group: str | None) -> list[str]:
        """Move `pod` to `group`; return the groups that must be recomputed."""
        before = self._members.get(pod)
        if before is None or group is None:
            return self.put(pod, None)
        return self.put(pod, msgspec.structs.replace(before, group=group))

    def drop(self, pod: str) -> list[str]:
        """Forget a Pod that is gone; return the groups that must be recomputed."""
        self._left.pop(pod)
        return self.put(pod, None)

    def pop_stale_members(self, group: str) -> list[str]:
        """Remove the Pods left over from an earlier run of a gang, and return their keys.

        These are terminating Pods, and Pods of a job that was since recreated. They are removed only once a
        member is pending, so that a preempted or deleted gang stays a gang.
        """
        members = self.pod_keys_by_member(group)
        pending = [each for each in members if each.is_pending]
        leavers = sorted(
            pod
            for old, pods in members.items()
            if any(old.is_terminating or self._is_from_newer_job(new, old) for new in pending)
            for pod in pods
        )
        for pod in leavers:
            self._remove(pod, self._members[pod])
            self.mark_as_from_earlier_run(pod)
        return leavers

    def _is_from_newer_job(self, new: GangMember, old: GangMember) -> bool:
        if not old.is_bound or new.owner != old.owner or new.owner_uid == old.owner_uid:
            return False
        return self._newest_pod_time_of_member(new) >= self._newest_pod_time_of_member(old)

    def _newest_pod_time_of_member(self, member: GangMember) -> str:
        return max(self._members[pod].created for pod in self.pod_keys_by_member(member.group)[member])

    def _add_to_indexes(self, pod: str, member: GangMember) -> None:
        member = member.without_creation_time
        self._pods.setdefault(member.group, {}).setdefault(member, set()).add(pod)
        self._by_owner.setdefault(member.owner_uid, set()).add(member)

    def _remove(self, pod: str, member: GangMember) -> None:
        self._members.pop(pod)
        member = member.without_creation_time
        members, of_owner = self._pods[member.group], self._by_owner[member.owner_uid]
        members[member].remove(pod)
        if not members[member]:
            del members[member]
            of_owner.remove(member)
        if not members:
            del self._pods[member.group]
        if not of_owner:
            del self._by_owner[member.owner_uid]


# The Pods of each gang of another system that have not ended and are not terminating, of any scheduler.
#
# A name can be used again while the Pods of an earlier run still exist. Only the present Pods define a
# gang.


class PresentPod(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """A Pod that has not ended and is not terminating. Persisted: do not change or reorder fields."""

    group: str
    priority: int
    owner: str | None = None
    owner_uid: str = ""


def to_present_pod(group: str, pod: TrimmedPod) -> PresentPod | None:
    """Return `pod` as a present Pod of `group`; None if it has ended or is terminating."""
    if pod.status.phase in TERMINAL_PHASES or pod.metadata.deletion_timestamp:
        return None
    return PresentPod(group, pod.spec.priority or 0, *owner_and_uid_of(pod))


class PresentPods:
    """An index, by gang, of the Pods that have not ended and are not terminating.

    Equal Pods are counted together, so that a lookup takes no longer for a larger gang.
    """

    def __init__(self, journal: Journal) -> None:
        self._pods = journal.open_dict("presentPods", str, PresentPod)
        self.get = self._pods.get
        self._counts: dict[str, Counter[PresentPod]] = {}
        for pod in map(self._pods.__getitem__, self._pods):
            self._counts.setdefault(pod.group, Counter())[pod] += 1

    def in_group(self, group: str) -> Collection[PresentPod]:
        return self._counts.get(group, ())

    def put(self, key: str, pod: PresentPod | None) -> list[str]:
        """Record a Pod (None if gone); return the gangs whose set of Pod owners and priorities changed."""
        before = self._pods.get(key)
        if before == pod:
            return []
        if pod is None:
            self._pods.pop(key)
        else:
            self._pods[key] = pod
            self._counts.setdefault(pod.group, Counter())[pod] += 1
        if before is not None:
            counts = self._counts[before.group]
            counts[before] -= 1
            if not counts[before]:
                del counts[before]
            if not counts:
                del self._counts[before.group]
        is_last = before is not None and before not in self.in_group(before.group)
        is_first = pod is not None and self._counts[pod.group][pod] == 1
        return [each.group for each, is_news in ((before, is_last), (pod, is_first)) if each and is_news]
