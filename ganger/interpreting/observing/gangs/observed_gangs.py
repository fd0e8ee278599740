"""Turns observed Pods, jobs and gangs into events about groups and their members.

A group is one of Kubernetes' own, is made of a Workload, or stands for a gang of another system. Some gangs
have no object: only their Pods name them. Pods and jobs add terms, so one observation can change many groups.
The names and types in the journal are in users' stores.
"""

from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from typing import NamedTuple

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from ganger.domain.events import (
    Payload,
    PodUpdated,
)
from ganger.domain.events.envelope import canonical_json
from ganger.domain.events.unchecked_names import sanitize_name
from ganger.domain.kube.kinds import (
    POD,
    POD_GROUP,
    WORKLOAD,
    Kind,
)
from ganger.domain.objects import TERMINAL_PHASES
from ganger.domain.state.gating import GANG_NAME
from ganger.domain.state.group_terms import terms_between
from ganger.interpreting.observing.gangs.default_groups import (
    DefaultGroups,
    GroupChange,
    WorkloadGroups,
    pod_group_key_of_job_pod,
)
from ganger.interpreting.observing.gangs.gang_members import (
    PresentPod,
    PresentPods,
    owner_and_uid_of,
    to_present_pod,
)
from ganger.interpreting.observing.gangs.gang_terms import GangTerms
from ganger.interpreting.observing.gangs.memberships import (
    KUBERNETES,
    GangRef,
    Memberships,
    gang_refs_of,
    suffixed_gang_key,
)
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.observing.known_objects import KnownObjects
from ganger.interpreting.workloads.gang_systems.adapter import ForeignGang
from ganger.interpreting.workloads.gang_systems.groups import TranslatedGroup, to_native_groups
from ganger.interpreting.workloads.gang_systems.labelled import PodLabelGangAdapter
from ganger.interpreting.workloads.gang_systems.registry import ADAPTERS
from ganger.interpreting.workloads.jobs.lasting_kinds import DAEMON_SET
from ganger.interpreting.workloads.jobs.summaries import ParsedJob
from ganger.interpreting.workloads.trimming.observed_manifests import (
    GROUP_KINDS,
    validate_indexable_name,
)
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    Source,
    TrimmedMetadata,
    TrimmedPod,
)


class ObservedGang(NamedTuple):
    """A gang of a third-party system such as Volcano, and the native groups that represent it in the log.

    `api_group` is the API group of the gang's object; None if only Pods declare the gang. It then takes its
    uid and age from a Pod, and `founder` is the uid of that Pod's owner. `original` is the object's JSON, if
    whole objects are stored.
    """

    metadata: TrimmedMetadata
    gang: ForeignGang
    api_group: str | None = None
    original: str | None = None
    groups: Sequence[TranslatedGroup] = ()
    founder: str = ""


class ObservedGangs:
    """Tracks all gangs and their Pods, and yields the log events for their changes."""

    def __init__(
        self, journal: Journal, objects: KnownObjects, schedules: Callable[[], Sequence[str]]
    ) -> None:
        self._objects, self._known = objects, objects.known
        self._members = Memberships(journal)
        self._terms = GangTerms(journal)
        self._own_groups = journal.open_dict("ownGroups", str, bytes)
        """The manifest of each PodGroup of Kubernetes' own, without the terms that its Pods add."""
        self._defaults = DefaultGroups(journal, self._own_groups.items())
        self._schedules = schedules
        self._of_workloads = WorkloadGroups(journal)
        self._gangs = journal.open_dict("gangs", tuple[str, str], ObservedGang)
        """The gangs of other systems, by system and key."""
        self._gang_with = journal.open_dict("gangWith", str, tuple[str, str])
        """System and key of the gang that a group is of, by the group's key in the log."""
        self._priorities = journal.open_dict("priorities", str, int)
        """The priority of each gang, by its key in the log. Without present Pods, it is the last one."""
        self._present = PresentPods(journal)
        self._daemon_refs: dict[str, tuple[object, tuple[GangRef, ...]]] = {}
        """By the name of a DaemonSet: its last Pod's owner and labels, and references to gangs."""

    def is_derived_group(self, kind: Kind, key: str) -> bool:
        """Return whether ganger derived this group from other objects, so the cluster does not list it."""
        is_foreign = kind in GROUP_KINDS and key in self._gang_with
        return is_foreign or (kind is POD_GROUP and key in self._of_workloads)

    def gang_keys_of(self, api_group: str) -> Iterator[str]:
        return (key for (_, key), gang in self._gangs.items() if gang.api_group == api_group)

    def log_key_for(self, system: str, key: str) -> str:
        return self._members.log_key_for(system, key)

    def root_group_of(self, system: str, key: str) -> TranslatedGroup:
        return self._gangs[system, key].groups[0]

    # Resuming from a log, where there is no journal

    def resume_other_group(self, system: str, key: str) -> None:
        """Record that a group which is not tracked here has this key."""
        self._members.add_gang(system, key)

    def resume_gang(self, system: str, observed: ObservedGang, key: str, priority: int) -> None:
        """Record a gang without subgroups, which has `key` and `priority` in the log."""
        self._members.restore_log_key(system, observed.metadata.key, key)
        self._register_gang(system, observed)
        self._priorities[key] = priority

    def resume_pod(self, pod: TrimmedPod, group: str | None) -> None:
        """Record a Pod that the log has in `group`. None means that it belongs to an earlier run."""
        key = pod.metadata.key
        if group is None:
            self._terms.members.mark_as_from_earlier_run(key)
            return
        self._members.add_pod(key, gang_refs_of(pod))
        self._present.put(key, to_present_pod(group, pod))
        self._terms.put_pod(key, pod, group, self._schedules())

    def update_resumed_gang(self, group: str) -> Iterator[Payload]:
        """Yield the events that the log lacks for a resumed gang, as after an eviction."""
        yield from self._update_gang_priority(group)
        if self._terms.members.has_pending_member(group):
            yield from self._recompute_groups([group])

    # Pods and jobs

    def put_daemon_without_gang(self, key: str, pod: TrimmedPod) -> bool:
        """Record a new, bound Pod of a DaemonSet; return False if it needs the general way.

        Most Pods of a large cluster are such Pods. Only a Workload of their DaemonSet can be their gang.
        """
        metadata, spec = pod.metadata, pod.spec
        owners = metadata.owner_references or ()
        if len(owners) != 1 or (owners[0].api_version, owners[0].kind) != ("apps/v1", DAEMON_SET):
            return False
        if metadata.annotations or spec.scheduling_group or not spec.node_name:
            return False
        owner = owners[0]
        like, refs = self._daemon_refs.get(owner.name, (None, ()))
        if like != (owner, metadata.labels):
            refs = gang_refs_of(pod)
            if any(each.gang != owner.uid for each in refs):
                return False
            self._daemon_refs[owner.name] = (owner, metadata.labels), refs
        self._members.add_pod(key, refs)
        return self._members.gang_key_of_pod(key) is None

    def put_pod(self, key: str, pod: TrimmedPod, group: str | None) -> Iterator[Payload]:
        if (default := self._members.default_group_of(key)) is not None:
            pod = replace(pod, spec=replace(pod.spec, scheduling_group=None))
            group = None if group == default else group
        elif group is not None and group not in self._own_groups and group == pod_group_key_of_job_pod(pod):
            self._defaults.store_pod_seen_before_group(key, pod)
        if group is None or pod.spec.scheduling_group is not None:
            yield from self._track_pod_and_gang_priority(key, None)
        else:
            yield from self._track_pod_and_gang_priority(key, to_present_pod(group, pod))
            if group not in self._priorities:  # all its Pods can have ended
                yield from self._set_gang_priority(group, pod.spec.priority or 0)
        yield from self._recompute_groups(self._terms.put_pod(key, pod, group, self._schedules()))

    def drop_pod(self, key: str) -> Iterator[Payload]:
        self._defaults.forget_early_pod(key)
        yield from self._drop_unreferenced_gangs(self._members.drop_pod(key))
        yield from self._track_pod_and_gang_priority(key, None)
        yield from self._recompute_groups(self._terms.drop_pod(key))
        yield from self._apply_group_changes(self._of_workloads.drop_pod(key))

    def pod_names_missing_gang(self, pod: TrimmedPod, group: str | None) -> bool:
        """Return whether a Pod refers to a gang that is not registered, and must be resolved again.

        This includes Pods in older recordings, which ignored ganger's gang labels and left each Pod in its
        Job's default group.
        """
        if group in self._defaults:
            return self._members.default_group_of(
                pod.metadata.key
            ) is None and group == pod_group_key_of_job_pod(pod)
        if group is None:
            return GANG_NAME in (pod.metadata.labels or ())
        return self._members.gang_system_of(group) is None

    def resolve_group_of_pod(self, pod: TrimmedPod, key: str) -> Generator[Payload, None, str | None]:
        """Return the key of a Pod's group, or None. Yield the events for gangs created or dropped by it."""
        if self._terms.members.is_from_earlier_run(key):
            return None
        own, default = pod.spec.scheduling_group, self._default_group_of(pod, key)
        if default is None and own is not None and own.pod_group_name:
            validate_indexable_name(own.pod_group_name)
            yield from self._drop_unreferenced_gangs(self._members.drop_pod(key))
            yield from self._apply_group_changes(self._of_workloads.add_pod(pod))
            return f"{pod.metadata.namespace}/{own.pod_group_name}"
        return (yield from self._resolve_declared_gang(pod, key, default)) or default

    def _default_group_of(self, pod: TrimmedPod, key: str) -> str | None:
        """Return the key of the default PodGroup of the Pod's Job, even after its deletion; or None."""
        named, before = pod_group_key_of_job_pod(pod), self._members.default_group_of(key)
        if named in self._defaults:
            return named
        return None if named is not None and named in self._own_groups else before

    def _resolve_declared_gang(
        self, pod: TrimmedPod, key: str, default: str | None
    ) -> Generator[Payload, None, str | None]:
        """Find or create the gang that a Pod's labels or owners declare; return its key, or None."""
        namespace, named_by = pod.metadata.namespace, gang_refs_of(pod)
        is_alone = all(each.owner for each in named_by)
        if made_up := is_alone and self._terms.gang_name_for_topology_pod(pod, self._schedules()):
            named_by += (GangRef(PodLabelGangAdapter.system, f"{namespace}/{made_up}"),)
        if default is not None:
            named_by += (GangRef(KUBERNETES, default, owner=True),)
        unnamed = self._members.add_pod(key, named_by)
        if unnamed:
            yield from self._drop_unreferenced_gangs(unnamed)
        group = self._members.gang_key_of_pod(key)
        system = None if group is None else self._members.gang_system_of(group)
        is_new_run = group is not None and self._begins_new_run(pod, group)
        if made_up and (system is None or is_new_run):
            return (
                yield from self._create_implied_gang(pod, PodLabelGangAdapter.system, made_up, ForeignGang(1))
            )
        if group is None:
            return None
        is_known = system is not None and not is_new_run
        if is_known and (system == named_by[0].system or named_by[0].system != PodLabelGangAdapter.system):
            return group  # but the two labels go before the Workload that Kueue has for the same Pods
        adapter, name = next((each, name) for each in ADAPTERS if (name := each.gang_name_of(pod)))
        gang = adapter.gang_implied_by(pod)
        return (
            group if gang is None else (yield from self._create_implied_gang(pod, adapter.system, name, gang))
        )

    def _begins_new_run(self, pod: TrimmedPod, group: str) -> bool:
        """Return whether a Pod starts a new run under the name of a gang that only Pods declare.

        The group is then recreated, so that it does not inherit the age or backoff of the earlier run.
        """
        named = self._gang_with.get(group)
        if named is None or self._gangs[named].api_group is not None or self._present.get(pod.metadata.key):
            return False
        gang, new = self._gangs[named], to_present_pod(group, pod)
        if new is None or (new.owner_uid and new.owner_uid == gang.founder):
            return False
        if (pod.metadata.creation_timestamp or "") < (gang.metadata.creation_timestamp or ""):
            return False
        # The garbage collector may not have reached the Pods of a job that was made again.
        return all(
            old.owner == new.owner and old.owner_uid not in ("", new.owner_uid)
            for old in self._present.in_group(group)
        )

    def _create_implied_gang(
        self, pod: TrimmedPod, system: str, name: str, gang: ForeignGang
    ) -> Generator[Payload, None, str | None]:
        """Yield the events for a gang that only its Pods declare; return the group of `pod`."""
        pod_meta = pod.metadata
        metadata = TrimmedMetadata(
            creation_timestamp=pod_meta.creation_timestamp,
            name=sanitize_name(name),
            namespace=pod_meta.namespace,
            uid=pod_meta.uid,
        )
        if (before := self._gangs.get((system, metadata.key))) is not None:
            self._priorities[before.groups[0].key] = pod.spec.priority or 0
        yield from self.put_gang(system, ObservedGang(metadata, gang, founder=owner_and_uid_of(pod)[1]))
        return self._members.gang_key_of_pod(pod_meta.key)

    def _drop_unreferenced_gangs(self, namings: Iterable[GangRef]) -> Iterator[Payload]:
        """Delete the gangs that no Pod names any more, unless they have an object of their own."""
        for naming in namings:
            gang = self._gangs.get((naming.system, naming.gang))
            if gang is not None and gang.api_group is None:
                yield from self.drop_gang(naming.system, naming.gang)
            for key in (naming.gang, suffixed_gang_key(naming.gang, naming.system)):
                if key not in self._gang_with:
                    self._priorities.pop(key)

    def _move_pods_to_groups(self, pods: Iterable[str]) -> Iterator[Payload]:
        """Yield PodUpdated, and what follows from it, for those `pods` whose group has changed."""
        for key in pods:
            known, group = self._known.get((POD.name, key)), self._members.gang_key_of_pod(key)
            logged = group or self._members.default_group_of(key)
            if known is None or known.group == logged:
                continue
            self._known[POD.name, key] = replace(known, group=logged)
            yield PodUpdated(key=key, group=logged, node=known.node)
            if group is None or known.phase in TERMINAL_PHASES:
                yield from self._track_pod_and_gang_priority(key, None)
            else:
                present = self._present.get(key) or PresentPod(group, known.priority, known.owner)
                yield from self._track_pod_and_gang_priority(key, replace(present, group=group))
            if group is not None and group not in self._priorities:
                yield from self._set_gang_priority(group, known.priority)
            yield from self._recompute_groups(self._terms.members.move_pod_to_group(key, group))

    def update_gangs_for_job(
        self, kind: str, key: str, source: Source | None, job: ParsedJob | None
    ) -> Iterator[Payload]:
        yield from self._recompute_groups(self._terms.put_job(kind, key, source, job))
        for pod in self._terms.pods_now_needing_gang(kind, key):
            name = pod.metadata.key
            yield from self.resolve_group_of_pod(pod, name)
            yield from self._move_pods_to_groups([name])
            group = self._members.gang_key_of_pod(name)
            yield from self._recompute_groups(self._terms.put_pod(name, pod, group, self._schedules()))

    def _recompute_groups(self, groups: Iterable[str]) -> Iterator[Payload]:
        """Yield the events that drop stale Pods from groups and update their minimum and topology."""
        for group in groups:
            for key in self._terms.members.pop_stale_members(group):
                self._members.drop_pod(key)
                yield from self._move_pods_to_groups([key])
            if (named := self._gang_with.get(group)) is not None:
                yield from self._log_groups_of_gang(self._gangs[named])
            elif (body := self._own_groups.get(group)) is not None:
                uid = self._known[POD_GROUP.name, group].uid
                yield from self._log_native_pod_group(group, uid, msgspec.Raw(body))

    # Groups and Workloads of Kubernetes' own

    def put_group(self, kind: Kind, key: str, uid: str, body: msgspec.Raw) -> Iterator[Payload]:
        if self._members.gang_system_of(key) != KUBERNETES:
            yield from self.free_key_for_native_group(key)
        if kind is POD_GROUP:
            yield from self._log_native_pod_group(key, uid, body)
            yield from self._regroup_early_pods(self._defaults.put_group(key, bytes(body)))
        else:
            yield from self._objects.log_if_new_or_changed(kind, key, uid, body)

    def _regroup_early_pods(self, pods: Iterable[TrimmedPod]) -> Iterator[Payload]:
        """Reassign Pods that were seen before their PodGroup, now known to be their Job's default."""
        for pod in pods:
            key = pod.metadata.key
            yield from self._recompute_groups(self._terms.drop_pod(key))
            group = yield from self.resolve_group_of_pod(pod, key)
            yield from self._move_pods_to_groups([key])
            yield from self.put_pod(key, pod, group)

    def drop_group(self, kind: Kind, key: str) -> Iterator[Payload]:
        if key not in self._gang_with:
            yield from self._objects.forget(kind, key)
            self._members.drop_group(key)

    def put_workload(self, key: str, body: msgspec.Raw | None) -> Iterator[Payload]:
        """Yield the events that update the PodGroups derived from a Workload. No `body` means deleted."""
        yield from self._apply_group_changes(self._of_workloads.put_workload(key, body))

    def update_groups_after_deletion(self, kind: Kind, key: str) -> Iterator[Payload]:
        """Yield the events for the groups that the deletion of an object other than a Pod affects."""
        if kind is POD_GROUP:
            self._own_groups.pop(key)
            self._defaults.drop_group(key)
        if kind is WORKLOAD:
            yield from self.put_workload(key, None)

    def _apply_group_changes(self, changes: Iterable[GroupChange]) -> Iterator[Payload]:
        """Yield the events that add, update or delete the PodGroups derived from Workloads."""
        for key, uid, body in changes:
            if body is None:
                yield from self.drop_group(POD_GROUP, key)
            else:
                yield from self.put_group(POD_GROUP, key, uid, body)

    def _log_native_pod_group(self, key: str, uid: str, body: msgspec.Raw) -> Iterator[Payload]:
        """Yield the event for a native PodGroup, with the terms that its Pods imply."""
        terms: msgspec.Raw | UnsetType = UNSET
        if self._terms.members.pod_keys_by_member(key):
            if self._own_groups.get(key) != bytes(body):
                self._objects.validate_manifest(POD_GROUP, key, body)
            spec = msgspec.json.decode(body).get("spec", {})
            terms = terms_between(spec, self._terms.group_spec_with_terms(key, spec) or spec)
        yield from self._objects.log_if_new_or_changed(POD_GROUP, key, uid, body, terms)
        self._own_groups[key] = bytes(body)

    # Gangs of other systems

    def put_gang(self, system: str, observed: ObservedGang) -> Iterator[Payload]:
        """Yield the events for the groups that represent a gang, and for the Pods in them."""
        metadata, gang = observed.metadata, observed.gang
        before = self._gangs.get((system, metadata.key))
        for made in to_native_groups(
            system, metadata, gang, lambda name: f"{metadata.namespace}/{name}", None
        ):
            if before is None or made not in before.groups:  # first, so that a bad gang changes nothing
                self._objects.validate_manifest(
                    made.kind, made.key, msgspec.Raw(canonical_json(made.manifest))
                )
        groups = self._register_gang(system, observed)
        if before is not None:
            yield from self._drop_groups(before.groups, but=groups)
        yield from self._log_groups_of_gang(self._gangs[system, metadata.key])
        names = [f"{metadata.namespace}/{each.name}" for each in gang.subgroups]
        yield from self._move_pods_to_groups(
            self._members.pods_referring_to((metadata.key, *gang.owners, *names))
        )

    def _register_gang(self, system: str, observed: ObservedGang) -> list[TranslatedGroup]:
        """Record a gang, and return the groups that represent it."""
        metadata, gang = observed.metadata, observed.gang
        namespace, members = metadata.namespace, self._members
        members.add_gang(system, metadata.key, gang.owners, metadata.creation_timestamp)
        for each in gang.subgroups:
            members.add_gang(system, f"{namespace}/{each.name}")
        groups = to_native_groups(
            system,
            metadata,
            gang,
            lambda name: members.log_key_for(system, f"{namespace}/{name}"),
            observed.original,
        )
        self._gangs[system, metadata.key] = observed._replace(groups=groups)
        for group in groups:
            self._gang_with[group.key] = system, metadata.key
        return groups

    def _log_groups_of_gang(self, gang: ObservedGang) -> Iterator[Payload]:
        """Yield the events for the groups of `gang`, with their current priority, minimum and topology.

        A group with an unreadable minimum is deleted from the log, so that its Pods stay pending.
        """
        groups = gang.groups
        ranked = [group.key for group in groups if group.key in self._priorities]
        deciding = list(filter(self._present.in_group, ranked)) or ranked[:1]
        priority = max(map(self._priorities.__getitem__, deciding), default=0)
        for group in groups:
            manifest = group.manifest
            own = {**manifest["spec"], "priority": priority}
            spec = self._terms.group_spec_with_terms(
                group.key,
                own,
                has_object=gang.api_group is not None,
                unplaceable=gang.gang.unplaceable,
                is_inferred=gang.gang.is_inferred,
            )
            if spec is None:
                yield from self._objects.forget(group.kind, group.key)
                return
            if gang.api_group is None or group.kind is not POD_GROUP:
                own = spec  # no object in the cluster has another minimum
            body = msgspec.Raw(canonical_json({**manifest, "spec": own}))
            yield from self._objects.log_if_new_or_changed(
                group.kind, group.key, manifest["metadata"]["uid"], body, terms_between(own, spec)
            )

    def drop_gang(self, system: str, name: str) -> Iterator[Payload]:
        gang = self._gangs.pop((system, name))
        if gang is not None:
            yield from self._drop_groups(gang.groups)
            yield from self._move_pods_to_groups(self._members.pods_referring_to((name, *gang.gang.owners)))

    def _drop_groups(
        self, groups: Sequence[TranslatedGroup], but: Sequence[TranslatedGroup] = ()
    ) -> Iterator[Payload]:
        stay = {(group.kind, group.key) for group in but}
        keys = {group.key for group in but}
        for group in groups:
            if (group.kind, group.key) not in stay:
                yield from self._objects.forget(group.kind, group.key)
            if group.key not in keys:
                self._members.drop_group(group.key)
                self._priorities.pop(group.key)
                self._gang_with.pop(group.key)

    def free_key_for_native_group(self, key: str) -> Iterator[Payload]:
        """Register `key` for a native Kubernetes group, renaming any third-party gang that uses it."""
        named = self._gang_with.get(key)
        gang = None if named is None else self._gangs[named]
        if named is not None:
            yield from self.drop_gang(*named)
        self._members.add_native_group(key)
        self._priorities.pop(key)
        yield from self._move_pods_to_groups(self._members.pods_referring_to([key]))
        if named is not None and gang is not None:
            yield from self.put_gang(named[0], gang)

    def _track_pod_and_gang_priority(self, key: str, pod: PresentPod | None) -> Iterator[Payload]:
        """Record a live Pod (None if gone), and set its gang's priority to that of its highest live Pod."""
        for group in self._present.put(key, pod):
            yield from self._update_gang_priority(group)

    def _update_gang_priority(self, group: str) -> Iterator[Payload]:
        priorities = {each.priority for each in self._present.in_group(group)}
        if priorities and self._priorities.get(group) != max(priorities):
            yield from self._set_gang_priority(group, max(priorities))
        elif (named := self._gang_with.get(group)) is not None and self._gangs[named].gang.subgroups:
            yield from self._log_groups_of_gang(self._gangs[named])  # another subgroup may decide now

    def _set_gang_priority(self, group: str, priority: int) -> Iterator[Payload]:
        if self._members.gang_system_of(group) == KUBERNETES:
            return
        self._priorities[group] = priority
        if (named := self._gang_with.get(group)) is not None:
            yield from self._log_groups_of_gang(self._gangs[named])
