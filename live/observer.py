"""Turns what an API server says into events, one observation after the other.

An observer remembers of each object what it last looked like, in a few bytes, and tells differences only.
So it bears any order, observations that come twice, and a list after a gap. It has no clock and reads no
log: the same observations give the same events. All that it remembers is in a journal, so that another
process can go on from there. The names and types in the journal are in users' stores.

What scheduling reads of an object is told when it changes. A Pod that only got its node is told in one small
event, and so is one that began to run, and what a scheduler says of it.
"""

from collections.abc import Callable, Generator, Iterable, Iterator, Sequence
from contextlib import suppress
from sys import intern
from typing import Any, Final, Literal, NamedTuple, TypeAlias

import msgspec
from msgspec.structs import replace

from ganger.domain.admission.check_stored import StoredManifests
from ganger.domain.admission.priority import SYSTEM_CLASSES
from ganger.domain.errors import GangerError
from ganger.domain.kube.kinds import (
    NODE,
    POD,
    POD_GROUP,
    PRIORITY_CLASS,
    RESOURCE_SLICE,
    WORKLOAD,
    Kind,
)
from ganger.domain.log.envelope import canonical
from ganger.domain.log.events import (
    PAYLOADS,
    Keep,
    NotUnderstood,
    Payload,
    PodAdded,
    PodDeleted,
    PodNominated,
    PodPlaced,
    PodUpdated,
    VerdictObserved,
)
from ganger.domain.log.unchecked_names import as_name
from ganger.domain.state.gating import GANG_NAME
from ganger.domain.state.objects import POD_SCHEDULED, TERMINAL_PHASES
from ganger.live.foreign.adapter import Adapter, ForeignGang
from ganger.live.foreign.gang_terms import GangTerms
from ganger.live.foreign.groups import MadeGroup, groups_of
from ganger.live.foreign.labelled import Labelled
from ganger.live.foreign.registry import ADAPTERS, adapter_for, said_in
from ganger.live.journal import Journal
from ganger.live.kept_fields import upgrade_to_v1
from ganger.live.kept_objects import (
    KeptCondition,
    KeptEvent,
    KeptMetadata,
    KeptNode,
    KeptObject,
    KeptPod,
    Reference,
    Source,
    whole,
)
from ganger.live.memberships import KUBERNETES, Memberships, Naming, also_called, namings_of
from ganger.live.needed_kinds import DECLARED, EVENTS, OWN
from ganger.live.observed_manifests import (
    GROUP_KINDS,
    as_written,
    check_name,
    check_readable,
    conditions_in,
    converted,
    digest_of,
    indexable,
    key_in,
    manifest_of,
    read_as,
    with_all,
    without_devices,
)
from ganger.live.observed_pods import EncodedPod, status_of
from ganger.live.other_kinds import other_kind
from ganger.live.read_kinds.event_slots import is_kept
from ganger.live.read_kinds.keeping import owner_among
from ganger.live.read_kinds.observing import ReadObserver
from ganger.live.reporters.kubelet import PULLING
from ganger.live.resized_pods import with_counted_requests
from ganger.live.verdicts import Verdict, is_news, verdicts_of_group, verdicts_of_pod
from ganger.live.versions.extra_resources import with_extra_resources
from ganger.live.versions.workload_groups import GroupChange, WorkloadGroups

Change = Literal["ADDED", "MODIFIED", "DELETED"]

ObjectName: TypeAlias = tuple[str, str, str]
"""API group, kind and key."""

UNREADABLE: Final = (
    ArithmeticError,
    AttributeError,
    GangerError,
    LookupError,
    RecursionError,
    TypeError,
    ValueError,
)
"""What reading an object raises that is not what it should be."""


class Observation(msgspec.Struct, frozen=True, gc=False):
    """An object as it was after a change, or before it was deleted; `api_group` is empty for the core API."""

    change: Change
    api_group: str
    kind: str
    object: Source
    pod: KeptPod | None = None
    """`object`, if it is a Pod that was decoded already."""
    version: str = ""
    """The API version in which it was listed: the items of a list do not name it."""


class Known(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What an object last looked like: a digest of what is kept, and what schedulers say, once for each
    condition. The other fields are a Pod's."""

    uid: str
    body: bytes
    verdicts: tuple[Verdict, ...] = ()
    group: str | None = None
    node: str | None = None
    priority: int = 0
    phase: str = ""
    start_time: str | None = None
    nominated: str | None = None
    owner: str | None = None


class _Gang(NamedTuple):
    """A gang of another system, and the groups that it is in the log.

    `api_group` is that of its object; None if only Pods name it. `original` is the object, if all is kept.
    """

    metadata: KeptMetadata
    gang: ForeignGang
    api_group: str | None = None
    original: str | None = None
    groups: Sequence[MadeGroup] = ()


_MOST_EARLY: Final = 10_000
_MOST_EVENTS: Final = 100_000


def deletion_of(name: ObjectName) -> Observation:
    """The observation that an object is gone."""
    api_group, kind, key = name
    namespace, _, own = key.rpartition("/")
    return Observation("DELETED", api_group, kind, {"metadata": {"name": own, "namespace": namespace}})


class Observer:
    """Follows one cluster, from where `journal` ends. `on_seen` is called for each observed object.

    `schedules` gives the scheduler names for which ganger decides.
    """

    def __init__(
        self,
        journal: Journal | None = None,
        keep: Keep = "scheduling",
        *,
        on_seen: Callable[[ObjectName], None] = lambda _: None,
        schedules: Callable[[], Sequence[str]] = tuple,
    ) -> None:
        journal = Journal() if journal is None else journal
        self._keeps_all = keep == "all"
        self._on_seen = on_seen
        self._known = journal.open("known", tuple[str, str], Known)
        self._members = Memberships(journal)
        self._terms = GangTerms(journal)
        self._own_groups = journal.open("ownGroups", str, bytes)
        """The manifest of each PodGroup of Kubernetes' own, without the terms that its Pods add."""
        self._schedules = schedules
        self._of_workloads = WorkloadGroups(journal)
        self._gangs = journal.open("gangs", tuple[str, str], _Gang)
        """The gangs of other systems, by system and key."""
        self._gang_with = journal.open("gangWith", str, tuple[str, str])
        """System and key of the gang that a group is of, by the group's key in the log."""
        self._priorities = journal.open("priorities", str, int)
        """The priority of the first Pod of each gang, by the gang's key in the log."""
        self._early = journal.open("early", str, Verdict)
        """What Kubernetes Events said last of objects that were not there yet, by `_early_key`."""
        self._events = journal.open("events", tuple[str, str, str], bytes)
        """A digest of what each Kubernetes Event said, so that a list does not say it again."""
        self._unread = journal.open("unread", tuple[str, str, str], bytes)
        """A digest of the error of each object that cannot be read."""
        self._manifests = StoredManifests()
        self._only_read = ReadObserver(journal, self._parents_of)

    def observe(self, seen: Observation, at: int) -> Iterator[Payload]:
        """What `seen` says that was not known, at a time in microseconds."""
        kind, declared = OWN.get((seen.api_group, seen.kind)), DECLARED.get((seen.api_group, seen.kind))
        if kind is None and declared is None:
            declared = other_kind(seen.api_group, seen.kind)
        key = ""
        try:
            if seen.change == "DELETED":
                key = yield from self._deleted(seen, kind)
            elif kind is POD:
                key = yield from self._pod(seen, at)
            elif kind is not None:
                key = yield from self._object(seen, kind, at)
            elif (adapter := adapter_for(seen.api_group, seen.kind)) is not None:
                key = yield from self._gang(seen, adapter, at)
            elif declared is None:
                key = yield from self._event(seen, at)
            if declared is not None:  # it may be a gang, too
                key = yield from self._only_read.observe(declared, seen.object, seen.version, seen.change)
                source = None if seen.change == "DELETED" else seen.object
                yield from self._job(declared.name, key, source)
        except UNREADABLE as error:
            yield from self.refuse(seen, error)
            if kind is RESOURCE_SLICE:
                with suppress(*UNREADABLE):  # the refusal above is all that can be said of it
                    yield from self._record_object(kind, *without_devices(seen.object))
        else:
            name = seen.api_group, seen.kind, key
            self._unread.pop(name)
            self._on_seen(name)

    def refuse(self, seen: Observation, error: BaseException) -> Iterator[Payload]:
        """That `seen` cannot be read because of `error`, unless that is known."""
        key, text = key_in(seen.object), " ".join(str(error).split()) or repr(error)
        name, digest = (seen.api_group, seen.kind, key), digest_of(ascii(text).encode())
        self._on_seen(name)
        if self._unread.get(name) != digest:
            self._unread[name] = digest
            yield NotUnderstood(kind=seen.kind, key=key, error=text)

    def keys_of(self, api_group: str, kind: str) -> Iterator[str]:
        """The keys of the objects of a kind that are remembered; some of them twice."""
        for names in (self._unread, self._events):
            yield from (name[2] for name in names if name[:2] == (api_group, kind))
        yield from self._only_read.keys_of(api_group, kind)
        if (own := OWN.get((api_group, kind))) is not None:
            foreign = self._gang_with if own in GROUP_KINDS else ()
            made = self._of_workloads if own is POD_GROUP else ()
            keys = (key for each, key in self._known if each == kind)
            yield from (key for key in keys if key not in foreign and key not in made)
        elif adapter_for(api_group, kind) is not None:
            yield from (key for (_, key), gang in self._gangs.items() if gang.api_group == api_group)

    # The methods for an observation return the key of its object.

    def _deleted(self, seen: Observation, kind: Kind | None) -> Generator[Payload, None, str]:
        """Only the name is read, so that an object which cannot be read any more goes, too."""
        key = key_in(seen.object) if seen.pod is None else indexable(seen.pod.metadata.key)
        if kind is None:
            if (seen.api_group, seen.kind) in EVENTS:
                self._events.pop((seen.api_group, seen.kind, key))
                yield from self._only_read.events.drop(key)
            if (adapter := adapter_for(seen.api_group, seen.kind)) is not None:
                yield from self._drop_gang(adapter.system, key)
        elif kind is POD or kind not in GROUP_KINDS:
            yield from self._forget(kind, key)
        elif key not in self._gang_with:
            yield from self._forget(kind, key)
            self._members.drop_group(key)
        return key

    # Pods

    def _pod(self, seen: Observation, at: int) -> Generator[Payload, None, str]:
        pod: KeptPod = seen.pod or read_as(seen.object, KeptPod)
        key, uid = check_name(pod.metadata.key), pod.metadata.uid
        node = intern(check_name(pod.spec.node_name)) if pod.spec.node_name else None
        nominated = None if node else check_name(pod.status.nominated_node_name or "") or None
        known = self._known.get((POD.name, key))
        if known is not None and known.uid != uid:
            yield from self._forget(POD, key)
            known = None
        verdicts = list(verdicts_of_pod(pod)) if pod.status.conditions else None
        body, digest = self._new_manifest(seen.object, pod, known)
        group = None if known is None else known.group
        if body is not None or self._lacks_gang(pod, group):
            group = yield from self._group_of(pod, key)
        told = () if known is None else known.verdicts
        if told and node is not None:
            told = tuple(each for each in told if each.condition != POD_SCHEDULED)
        phase = intern(pod.status.phase or "Pending")
        started = pod.status.start_time and intern(pod.status.start_time)
        owner = owner_among(pod.metadata.owner_references)
        now = Known(uid, digest, told, group, node, pod.spec.priority or 0, phase, started, nominated, owner)
        if now != known:
            yield from _pod_changes(key, known, now, body)
            self._known[POD.name, key] = now
        if group is not None and pod.spec.scheduling_group is None:
            yield from self._set_priority(group, now.priority)
        yield from self._follow_terms(self._terms.put_pod(key, pod, group, self._schedules()))
        if verdicts:
            yield from self._add_verdicts(POD.name, key, verdicts, at)
        if known is not None and node is None and nominated != known.nominated:
            # After the verdict, since the attempt which nominates a Pod has not seen that nomination.
            yield PodNominated(pod=key, uid=uid, group=group, node=nominated)
        if self._early:
            yield from self._add_early_event(POD.name, key, at)
        if node is not None:
            yield from self._only_read.put_pod(key, pod, seen.object)
        return key

    def _lacks_gang(self, pod: KeptPod, group: str | None) -> bool:
        """Whether `pod` names a gang that is not there. Older records did not read the two labels."""
        if group is None:
            return GANG_NAME in (pod.metadata.labels or ())
        return self._members.system_of(group) is None

    def _job(self, kind: str, key: str, source: Source | None) -> Iterator[Payload]:
        """Events for what a job changes for the gangs of its Pods."""
        yield from self._follow_terms(self._terms.put_job(kind, key, source))
        for pod in self._terms.loners_below(kind, key):
            name = pod.metadata.key
            group = yield from self._group_of(pod, name)
            yield from self._update_groups([name])
            yield from self._follow_terms(self._terms.put_pod(name, pod, group, self._schedules()))

    def _follow_terms(self, groups: Iterable[str]) -> Iterator[Payload]:
        """Events for the Pods that no longer count for `groups`, and for the terms of those."""
        for group in groups:
            for key in self._terms.members.take_leavers(group):
                self._members.drop_pod(key)
                yield from self._update_groups([key])
            if (named := self._gang_with.get(group)) is not None:
                yield from self._record_groups(self._gangs[named])
            elif (body := self._own_groups.get(group)) is not None:
                uid = self._known[POD_GROUP.name, group].uid
                yield from self._record_own_group(group, uid, msgspec.Raw(body))

    def _parents_of(self, pod: str) -> tuple[str | None, str | None]:
        known = self._known.get((POD.name, pod))
        return (None, None) if known is None else (known.group, known.owner)

    def _new_manifest(
        self, source: Source, pod: KeptPod, known: Known | None
    ) -> tuple[msgspec.Raw | None, bytes]:
        """The manifest for the log, None if the last one is still true; the digest that shows a change."""
        if known is not None and self._stays_ended(pod, known):
            return None, known.body
        if (resized := with_counted_requests(pod, source)) is not None:
            source, pod = resized, read_as(resized, KeptPod)
        if (extended := with_extra_resources(pod, source)) is not None:
            source, pod = extended, read_as(extended, KeptPod)
        encoded = EncodedPod(pod)
        written = as_written(source) if self._keeps_all else None
        if written is None:
            digest = encoded.digest
        else:
            digest = digest_of(canonical({**written, "spec": {**written.get("spec", {}), "nodeName": ""}}))
        if any(made := (pod.status.resource_claim_statuses, pod.status.extended_resource_claim_status)):
            digest = digest_of(digest + canonical(made))
        if known is not None and known.body == digest and known.node in (None, pod.spec.node_name):
            return None, digest
        body = encoded.checked_manifest()
        if written is not None:
            body = with_all(body, written)
            self._manifests.check(POD.name, pod.metadata.key, body)
        return body, digest

    def _stays_ended(self, pod: KeptPod, known: Known) -> bool:
        """Scheduling reads nothing of a Pod that has ended, such as the removal of its finalizers."""
        if self._keeps_all or known.phase not in TERMINAL_PHASES:
            return False
        return (pod.status.phase, pod.spec.node_name) == (known.phase, known.node)

    def _group_of(self, pod: KeptPod, key: str) -> Generator[Payload, None, str | None]:
        """The key in the log of the group of `pod`. Tells of a gang that has no object."""
        if self._terms.members.has_left(key):
            return None
        namespace, own = pod.metadata.namespace, pod.spec.scheduling_group
        if own is not None and own.pod_group_name:
            check_name(own.pod_group_name)
            yield from self._drop_unnamed(self._members.drop_pod(key))
            yield from self._change_groups(self._of_workloads.add_pod(pod))
            return f"{namespace}/{own.pod_group_name}"
        named_by = namings_of(pod)
        is_alone = all(each.owner for each in named_by)
        if made_up := is_alone and self._terms.gang_for_topology(pod, self._schedules()):
            named_by += (Naming(Labelled.system, f"{namespace}/{made_up}"),)
        unnamed = self._members.add_pod(key, named_by)
        if unnamed:
            yield from self._drop_unnamed(unnamed)
        group = self._members.gang_of(key)
        system = None if group is None else self._members.system_of(group)
        if made_up and system is None:
            return (yield from self._imply_gang(pod, Labelled.system, made_up, ForeignGang(1)))
        if group is None:
            return None
        if system is not None and (system == named_by[0].system or named_by[0].system != Labelled.system):
            return group  # but the two labels go before the Workload that Kueue has for the same Pods
        adapter, name = next((each, name) for each in ADAPTERS if (name := each.gang_of(pod)))
        gang = adapter.implied_by(pod)
        return group if gang is None else (yield from self._imply_gang(pod, adapter.system, name, gang))

    def _imply_gang(
        self, pod: KeptPod, system: str, name: str, gang: ForeignGang
    ) -> Generator[Payload, None, str | None]:
        """Events for a gang that only Pods tell of; the group of `pod`."""
        own = pod.metadata
        metadata = KeptMetadata(
            creation_timestamp=own.creation_timestamp,
            name=as_name(name),
            namespace=own.namespace,
            uid=own.uid,
        )
        yield from self._put_gang(system, _Gang(metadata, gang))
        return self._members.gang_of(own.key)

    def _drop_unnamed(self, namings: Iterable[Naming]) -> Iterator[Payload]:
        """No Pod names these gangs any more: those without an object are gone."""
        for naming in namings:
            gang = self._gangs.get((naming.system, naming.gang))
            if gang is not None and gang.api_group is None:
                yield from self._drop_gang(naming.system, naming.gang)
            for key in (naming.gang, also_called(naming.gang, naming.system)):
                if key not in self._gang_with:
                    self._priorities.pop(key)

    def _update_groups(self, pods: Iterable[str]) -> Iterator[Payload]:
        """Events for those of `pods` that are now in another group."""
        for key in pods:
            known, group = self._known.get((POD.name, key)), self._members.gang_of(key)
            if known is None or known.group == group:
                continue
            self._known[POD.name, key] = replace(known, group=group)
            yield PodUpdated(key=key, group=group, node=known.node)
            if group is not None:
                yield from self._set_priority(group, known.priority)
            yield from self._follow_terms(self._terms.members.move(key, group))

    # Other kinds

    def _object(self, seen: Observation, kind: Kind, at: int) -> Generator[Payload, None, str]:
        conditions: Sequence[KeptCondition] = ()
        version = seen.version
        if kind is NODE:
            node = read_as(seen.object, KeptNode)
            metadata, body = node.metadata, msgspec.Raw(canonical(node))
        else:
            metadata = read_as(seen.object, KeptObject).metadata
            manifest = whole(seen.object)
            version = manifest.get("apiVersion", version)
            conditions = () if kind not in GROUP_KINDS else conditions_in(manifest)
            body = manifest_of(kind, metadata, manifest)
        key: str = metadata.key
        if kind is PRIORITY_CLASS and key in SYSTEM_CLASSES:
            return key
        if self._keeps_all:
            written = as_written(seen.object)
            upgrade_to_v1(kind, written)
            body = with_all(body, written)
        body = converted(kind, version, body)
        if kind in GROUP_KINDS and self._members.system_of(key) != KUBERNETES:
            yield from self._make_way(key)
        if kind is POD_GROUP:
            yield from self._record_own_group(key, metadata.uid, body)
        else:
            yield from self._record_object(kind, key, metadata.uid, body)
        if kind is WORKLOAD:
            yield from self._change_groups(self._of_workloads.put_workload(key, body))
        yield from self._add_verdicts(kind.name, key, verdicts_of_group(conditions), at)
        return key

    def _change_groups(self, changes: Iterable[GroupChange]) -> Iterator[Payload]:
        """The events for groups that are made of Workloads."""
        for key, uid, body in changes:
            if body is not None:
                if self._members.system_of(key) != KUBERNETES:
                    yield from self._make_way(key)
                yield from self._record_own_group(key, uid, body)
            elif key not in self._gang_with:
                yield from self._forget(POD_GROUP, key)
                self._members.drop_group(key)

    def _record_own_group(self, key: str, uid: str, body: msgspec.Raw) -> Iterator[Payload]:
        """The event for a PodGroup of Kubernetes' own, with the terms that the Pods of ganger add."""
        logged = body
        if self._terms.members.of(key):
            if self._own_groups.get(key) != bytes(body):
                self._check(POD_GROUP, key, body)
            manifest = msgspec.json.decode(body)
            spec = self._terms.applied_to(key, manifest.get("spec", {}))
            if spec != manifest.get("spec", {}):
                logged = msgspec.Raw(canonical({**manifest, "spec": spec}))
        yield from self._record_object(POD_GROUP, key, uid, logged)
        self._own_groups[key] = bytes(body)

    def _record_object(self, kind: Kind, key: str, uid: str, body: msgspec.Raw) -> Iterator[Payload]:
        """The event for an object that is new or has changed."""
        known = self._known.get((kind.name, key))
        if known is not None and known.uid != uid:
            yield from self._forget(kind, key)
            known = None
        digest = digest_of(body)
        if known is not None and known.body == digest:
            return
        self._check(kind, key, body)
        word = "Added" if known is None else "Updated"
        told = () if known is None else known.verdicts
        self._known[kind.name, key] = Known(uid, digest, verdicts=told)
        fields: dict[str, Any] = {"key": key, "object": body}
        yield PAYLOADS[f"{kind.name}{word}"](**fields)

    def _check(self, kind: Kind, key: str, body: msgspec.Raw) -> None:
        self._manifests.check(kind.name, check_name(key), body)
        check_readable(kind, key, body)

    def _forget(self, kind: Kind, key: str) -> Iterator[Payload]:
        """The events for an object that is gone, if it was there."""
        known = self._known.pop((kind.name, key))
        if kind is POD:
            if known is not None:
                yield from self._only_read.drop_pod(key)
                yield PodDeleted(key=key, group=known.group, node=known.node, uid=known.uid)
            yield from self._drop_unnamed(self._members.drop_pod(key))
            yield from self._follow_terms(self._terms.drop_pod(key))
            yield from self._change_groups(self._of_workloads.drop_pod(key))
        elif known is not None:
            if kind is POD_GROUP:
                self._own_groups.pop(key)
            if kind is WORKLOAD:
                yield from self._change_groups(self._of_workloads.put_workload(key, None))
            fields: dict[str, Any] = {"key": key, "uid": known.uid}
            yield PAYLOADS[f"{kind.name}Deleted"](**fields)

    # Gangs of other systems

    def _gang(self, seen: Observation, adapter: Adapter, at: int) -> Generator[Payload, None, str]:
        metadata: KeptMetadata = read_as(seen.object, KeptObject).metadata
        if not metadata.namespace:
            raise ValueError("metadata.namespace: Required value")
        gang = adapter.gang(metadata, whole(seen.object))
        original = canonical(as_written(seen.object)).decode() if self._keeps_all else None
        yield from self._put_gang(adapter.system, _Gang(metadata, gang, seen.api_group, original))
        root = self._gangs[adapter.system, metadata.key].groups[0]
        yield from self._add_verdicts(root.kind.name, root.key, gang.verdicts, at)
        yield from self._add_early_event(root.kind.name, root.key, at)
        return metadata.key

    def _put_gang(self, system: str, found: _Gang) -> Iterator[Payload]:
        """Events for the groups that a gang is, and for the Pods in them."""
        metadata, gang = found.metadata, found.gang
        before = self._gangs.get((system, metadata.key))
        for made in groups_of(system, metadata, gang, lambda name: f"{metadata.namespace}/{name}", None):
            if before is None or made not in before.groups:  # first, so that a bad gang changes nothing
                self._check(made.kind, made.key, msgspec.Raw(canonical(made.manifest)))
        namespace, members = metadata.namespace, self._members
        names = [f"{namespace}/{each.name}" for each in gang.subgroups]
        members.add_gang(system, metadata.key, gang.owners, metadata.creation_timestamp)
        for name in names:
            members.add_gang(system, name)
        groups = groups_of(
            system,
            metadata,
            gang,
            lambda name: members.key_for(system, f"{namespace}/{name}"),
            found.original,
        )
        self._gangs[system, metadata.key] = found._replace(groups=groups)
        for group in groups:
            self._gang_with[group.key] = system, metadata.key
        if before is not None:
            yield from self._drop_groups(before.groups, but=groups)
        yield from self._record_groups(self._gangs[system, metadata.key])
        yield from self._update_groups(members.pods_naming((metadata.key, *gang.owners, *names)))

    def _record_groups(self, gang: _Gang) -> Iterator[Payload]:
        """Events for the groups of `gang`, with the priority of their first Pod, and the terms that count.

        While a minimum is unreadable the log has no group, so that its Pods wait for one.
        """
        groups = gang.groups
        found = (self._priorities[group.key] for group in groups if group.key in self._priorities)
        priority = next(found, 0)
        for group in groups:
            manifest = group.manifest
            spec = self._terms.applied_to(
                group.key,
                {**manifest["spec"], "priority": priority},
                has_object=gang.api_group is not None,
                unplaceable=gang.gang.unplaceable,
            )
            if spec is None:
                yield from self._forget(group.kind, group.key)
                return
            body = msgspec.Raw(canonical({**manifest, "spec": spec}))
            yield from self._record_object(group.kind, group.key, manifest["metadata"]["uid"], body)

    def _drop_gang(self, system: str, name: str) -> Iterator[Payload]:
        """A gang is gone, if it was there."""
        gang = self._gangs.pop((system, name))
        if gang is not None:
            yield from self._drop_groups(gang.groups)
            yield from self._update_groups(self._members.pods_naming((name, *gang.gang.owners)))

    def _drop_groups(self, groups: Sequence[MadeGroup], but: Sequence[MadeGroup] = ()) -> Iterator[Payload]:
        """Groups are gone, except for those that are in `but`."""
        stay = {(group.kind, group.key) for group in but}
        keys = {group.key for group in but}
        for group in groups:
            if (group.kind, group.key) not in stay:
                yield from self._forget(group.kind, group.key)
            if group.key not in keys:
                self._members.drop_group(group.key)
                self._priorities.pop(group.key)
                self._gang_with.pop(group.key)

    def _make_way(self, key: str) -> Iterator[Payload]:
        """A group of Kubernetes' own comes that has `key`: no gang of another system keeps it."""
        named = self._gang_with.get(key)
        gang = None if named is None else self._gangs[named]
        if named is not None:
            yield from self._drop_gang(*named)
        self._members.add_group(key)
        self._priorities.pop(key)
        yield from self._update_groups(self._members.pods_naming([key]))
        if named is not None and gang is not None:
            yield from self._put_gang(named[0], gang)

    def _set_priority(self, group: str, priority: int) -> Iterator[Payload]:
        """Give a gang of another system the priority of its first Pod."""
        if group in self._priorities or self._members.system_of(group) == KUBERNETES:
            return
        self._priorities[group] = priority
        named = self._gang_with.get(group)
        if priority and named is not None:
            yield from self._record_groups(self._gangs[named])

    # What schedulers say

    def _event(self, seen: Observation, at: int) -> Generator[Payload, None, str]:
        event: KeptEvent = read_as(seen.object, KeptEvent)
        key, verdict = event.metadata.key, said_in(event)
        # Kubernetes lets a user write an Event about an object of another namespace.
        if verdict is not None and event.metadata.namespace in (None, event.about.namespace):
            name, digest = (seen.api_group, seen.kind, key), digest_of(canonical((event.about.uid, verdict)))
            if self._events.get(name) != digest:
                self._events[name] = digest
                self._events.trim(_MOST_EVENTS)
                yield from self._said_of(event.about, verdict, at)
        elif is_kept(event) or self._only_read.events.ends_warning(event) or self._holds_pod(event):
            yield from self._only_read.events.put(event, at)
        return key

    def _holds_pod(self, event: KeptEvent) -> bool:
        """Whether `event` tells of a pull that a Pod may still wait for."""
        if event.reason != PULLING or event.metadata.namespace not in (None, event.about.namespace):
            return False
        pod = self._known.get((event.about.kind, event.about.key))
        return pod is not None and pod.phase == "Pending"

    def _said_of(self, about: Reference, verdict: Verdict, at: int) -> Iterator[Payload]:
        """What a Kubernetes Event adds to the conditions of an object."""
        kind, key = POD.name, about.key
        adapter = adapter_for(about.api_version.rpartition("/")[0], about.kind)
        if adapter is not None:
            key = self._members.key_for(adapter.system, about.key)
            kind = next(
                (each.name for each in GROUP_KINDS if (each.name, key) in self._known), POD_GROUP.name
            )
        known = self._known.get((kind, key))
        if known is None or known.uid != about.uid:
            self._early[_early_key(about.key, about.uid)] = verdict
            self._early.trim(_MOST_EARLY)  # of objects that are gone
        else:
            yield from self._add_event(kind, key, verdict, at)

    def _add_early_event(self, kind: str, key: str, at: int) -> Iterator[Payload]:
        """What a Kubernetes Event said of an object before it was there."""
        verdict = self._early.pop(_early_key(key, self._known[kind, key].uid))
        if verdict is not None:
            yield from self._add_event(kind, key, verdict, at)

    def _add_event(self, kind: str, key: str, verdict: Verdict, at: int) -> Iterator[Payload]:
        """What a Kubernetes Event says, unless something newer says otherwise.

        Where a condition says the same, the Event only adds how often. Schedulers write an Event that is
        repeated 25 times at once, then every five minutes, so this cannot fill the log.
        """
        told = _by_condition(self._known[kind, key]).get(verdict.condition)
        if told is not None and (verdict.last or 0) < (told.last or 0):
            return  # an older Event, which a list can have after a newer one
        if not verdict.message or verdict.condition == POD_SCHEDULED:
            text = verdict.message.removesuffix(" ...")
            if told is None or told.status != "False" or not told.message.startswith(text):
                return
            verdict = told._replace(attempts=verdict.attempts, last=verdict.last)
        if told is None or told.status != "True":
            yield from self._add_verdicts(kind, key, [verdict], at)

    def _add_verdicts(self, kind: str, key: str, verdicts: Sequence[Verdict], at: int) -> Iterator[Payload]:
        known = self._known.get((kind, key))
        if known is None or not verdicts:
            return
        told = _by_condition(known)
        for verdict in verdicts:
            if not is_news(verdict, told.get(verdict.condition)):
                continue
            told[verdict.condition] = verdict
            yield VerdictObserved(
                attempts=verdict.attempts,
                condition=verdict.condition,
                group=known.group,
                last=verdict.last,
                message=verdict.message,
                reason=verdict.reason,
                scheduler=verdict.scheduler,
                since=at if verdict.since is None else verdict.since,
                status=intern(verdict.status),  # msgspec leaves out a default only if it is the same object
                subject=f"{kind}/{key}",
                uid=known.uid,
            )
        self._known[kind, key] = replace(known, verdicts=tuple(told.values()))


def _pod_changes(key: str, known: Known | None, now: Known, body: msgspec.Raw | None) -> list[Payload]:
    """The events from `known` to `now`; `body` is the manifest, if that has changed."""
    group, node = now.group, now.node
    if body is not None:
        return [(PodAdded if known is None else PodUpdated)(key=key, group=group, node=node, object=body)]
    assert known is not None, "a new Pod has a manifest"
    changes: list[Payload] = []
    if known.group != group:
        changes.append(PodUpdated(key=key, group=group, node=known.node))
    if node is not None and known.node is None:
        changes.append(PodPlaced(pod=key, uid=now.uid, group=group, node=node))
    if (known.phase, known.start_time) != (now.phase, now.start_time):
        changes.append(
            PodUpdated(key=key, group=group, node=node, status=status_of(now.phase, now.start_time))
        )
    return changes


def _early_key(key: str, uid: str) -> str:
    """`namespace/uid`: an Event can name the uid of an object in another namespace."""
    return indexable(f"{key.partition('/')[0]}/{uid}")


def _by_condition(known: Known) -> dict[str, Verdict]:
    return {verdict.condition: verdict for verdict in known.verdicts}
