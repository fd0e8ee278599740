"""Turns the objects that an API server reports into events, one observation after the other.

An observer remembers of each object what it last looked like, in a few bytes, and logs differences only.
So it tolerates any order, observations that come twice, and a list after a gap. It has no clock and reads no
log: the same observations give the same events. All that it remembers is in a journal, so that another
process can go on from there. The names and types in the journal are in users' stores.

What scheduling reads of an object is logged when it changes. A Pod that only got its node is logged in one
small event, and so is one that began to run, and what a scheduler reports of it.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import suppress
from itertools import starmap
from sys import intern
from typing import Any, Final, Literal

import msgspec
from msgspec.structs import replace

from ganger.domain.errors import GangerError
from ganger.domain.events import (
    Keep,
    NotUnderstood,
    Payload,
    PodAdded,
    PodDeleted,
    PodNominated,
    PodPlaced,
    PodTimes,
    PodUpdated,
    VerdictObserved,
    Wait,
)
from ganger.domain.events.envelope import Writers, canonical_json
from ganger.domain.events.observed_events import UnreadableKind
from ganger.domain.kube.kinds import (
    NODE,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_GROUP,
    PRIORITY_CLASS,
    RESOURCE_SLICE,
    WORKLOAD,
    Kind,
)
from ganger.domain.kube.profile import DEFAULT_SCHEDULER
from ganger.domain.objects import POD_SCHEDULED, TERMINAL_PHASES
from ganger.interpreting.admission.priority import SYSTEM_CLASSES
from ganger.interpreting.observing.event_slots import is_worth_storing
from ganger.interpreting.observing.gangs.observed_gangs import ObservedGang, ObservedGangs
from ganger.interpreting.observing.journal import Journal
from ganger.interpreting.observing.known_objects import KnownObject, KnownObjects
from ganger.interpreting.observing.observed_pods import (
    EncodedPod,
    encode_status,
    unlogged_pod_times,
    with_device_overhead,
)
from ganger.interpreting.observing.observed_waits import ObservedWaits
from ganger.interpreting.observing.read_objects import ReadObserver
from ganger.interpreting.observing.resized_pods import with_requests_during_resize
from ganger.interpreting.workloads.gang_systems.adapter import ForeignGang, GangSystemAdapter
from ganger.interpreting.workloads.gang_systems.kueue import Kueue
from ganger.interpreting.workloads.gang_systems.registry import adapter_for_kind, verdict_from_event
from ganger.interpreting.workloads.jobs.registry import READER_OF, ReadersByKind
from ganger.interpreting.workloads.message_masking import mask_message
from ganger.interpreting.workloads.needed_kinds import DECLARED, EVENTS, SCHEDULING_KINDS_BY_NAME
from ganger.interpreting.workloads.read_kinds.field_selection import (
    as_json,
    controlling_owner,
    trim_failed_conditions,
)
from ganger.interpreting.workloads.read_kinds.other_schedulers import explains_wait
from ganger.interpreting.workloads.reporters.kubelet import PULLING, STARTED
from ganger.interpreting.workloads.trimming.claim_fields import upgrade_to_v1
from ganger.interpreting.workloads.trimming.observed_manifests import (
    GROUP_KINDS,
    best_effort_object_key,
    conditions_in,
    convert_api_version,
    decode_as,
    digest_of,
    merge_written_fields,
    slice_without_devices,
    to_indexable_key,
    trimmed_manifest,
    user_written_fields,
    validate_indexable_name,
)
from ganger.interpreting.workloads.trimming.trimmed_objects import (
    EventObjectRef,
    LazyPod,
    Source,
    TrimmedCondition,
    TrimmedEvent,
    TrimmedMetadata,
    TrimmedNode,
    TrimmedObject,
    TrimmedPod,
    decode_without_nulls,
)
from ganger.interpreting.workloads.trimming.verdicts import (
    ReportedVerdict,
    is_new_verdict,
    verdicts_of_group,
    verdicts_of_pod,
)
from ganger.interpreting.workloads.undeclared_kinds import undeclared_job_kind

Change = Literal["ADDED", "MODIFIED", "DELETED"]

ObjectName = tuple[str, str, str]
"""API group, kind and key."""

PARSE_ERRORS: Final = (
    ArithmeticError,
    AttributeError,
    GangerError,
    LookupError,
    RecursionError,
    TypeError,
    ValueError,
)
"""The exceptions that reading a malformed object can raise."""


class Observation(msgspec.Struct, frozen=True, gc=False):
    """An object as it was after a change, or before it was deleted; `api_group` is empty for the core API."""

    change: Change
    api_group: str
    kind: str
    object: Source
    pod: TrimmedPod | None = None
    """`object`, if it is a Pod that was decoded already."""
    version: str = ""
    """The API version in which it was listed: the items of a list do not name it."""
    writers: Writers | None = None
    """Who made the change, if an audit log shows it."""


_MAX_EARLY_EVENTS: Final = 10_000
_MAX_EVENTS: Final = 100_000
_MAX_GROUP_SCHEDULERS: Final = 100_000


def deletion_observation(name: ObjectName) -> Observation:
    api_group, kind, key = name
    namespace, _, own = key.rpartition("/")
    return Observation("DELETED", api_group, kind, {"metadata": {"name": own, "namespace": namespace}})


class Observer:
    """Turns observed changes of one cluster's objects into log events, resuming from a journal.

    `on_seen` is called for each observed object. `schedules` returns the scheduler names that ganger serves,
    and `readers` the parser for each kind of job. `is_snapshot` says that no later change will be observed.
    """

    def __init__(
        self,
        journal: Journal | None = None,
        keep: Keep = "scheduling",
        *,
        on_seen: Callable[[ObjectName], None] = lambda _: None,
        schedules: Callable[[], Sequence[str]] = tuple,
        readers: Callable[[], ReadersByKind] = lambda: READER_OF,
        is_snapshot: bool = False,
    ) -> None:
        journal = Journal() if journal is None else journal
        self._keeps_all = keep == "all"
        self._on_seen, self._readers = on_seen, readers
        self._objects = KnownObjects(journal, self._update_groups_after_deletion)
        self._known = self._objects.known
        self._gangs = ObservedGangs(journal, self._objects, schedules)
        self._waits = ObservedWaits(journal, schedules)
        self._early = journal.open_dict("early", str, ReportedVerdict)
        """The last verdicts of Kubernetes Events about objects that were not there yet, by
        `_deferred_verdict_key`.
        """
        self._events = journal.open_dict("events", tuple[str, str, str], bytes)
        """A digest of each Kubernetes Event's verdict, so that a list does not log it again."""
        self._unread = journal.open_dict("unread", tuple[str, str, str], bytes)
        """A digest of the error of each object that cannot be read."""
        self._group_schedulers = journal.open_dict("groupSchedulers", str, str)
        """By the key of a native PodGroup, the scheduler of its Pods, unless that is the default one."""
        self._only_read = ReadObserver(journal, self._group_and_owner_of, is_snapshot=is_snapshot)

    def observe(self, seen: Observation, at: int) -> Iterator[Payload]:
        """Yield the log events for one observed object, if it changed. `at` is now, in microseconds."""
        kind, declared = (
            SCHEDULING_KINDS_BY_NAME.get((seen.api_group, seen.kind)),
            DECLARED.get((seen.api_group, seen.kind)),
        )
        reader = None if kind else self._readers().get(f"{seen.kind}.{seen.api_group}")
        if kind is None and declared is None:
            declared = reader.declared if reader else undeclared_job_kind(seen.api_group, seen.kind)
        key = ""
        try:
            if seen.change == "DELETED":
                key = yield from self._observe_deletion(seen, kind, at)
            elif kind is POD:
                key = yield from self._observe_pod(seen, at)
            elif kind is not None:
                key = yield from self._observe_object(seen, kind, at)
            elif (adapter := adapter_for_kind(seen.api_group, seen.kind)) is not None:
                key = yield from self._observe_gang(seen, adapter, at)
            elif declared is None:
                key = yield from self._observe_kube_event(seen, at)
            if declared is not None and seen.change == "DELETED":
                yield from self._only_read.drop(declared, key)
                yield from self._gangs.update_gangs_for_job(declared.name, key, None, None)
            elif declared is not None:  # it may be a gang, too
                source = declared.parse(as_json(seen.object), at) if declared.parse else seen.object
                key, job = yield from self._only_read.observe(declared, reader, source, seen.version)
                yield from self._gangs.update_gangs_for_job(declared.name, key, seen.object, job)
        except PARSE_ERRORS as error:
            yield from self.report_unreadable(seen, error)
            if kind is RESOURCE_SLICE:
                with suppress(*PARSE_ERRORS):  # the refusal above is all that can be logged of it
                    yield from self._objects.log_if_new_or_changed(kind, *slice_without_devices(seen.object))
        else:
            name = seen.api_group, seen.kind, key
            self._unread.pop(name)
            self._on_seen(name)

    def log_lasting_conditions(self, at: int) -> Iterator[Payload]:
        """Yield the events for the failed conditions of Pods that have lasted. Call it after each batch."""
        return self._only_read.log_lasting_conditions(at)

    def report_unreadable(self, seen: Observation, error: BaseException) -> Iterator[Payload]:
        """Yield a NotUnderstood event for an unparsable object, unless this error is already logged."""
        key, text = best_effort_object_key(seen.object), " ".join(str(error).split()) or repr(error)
        name, digest = (seen.api_group, seen.kind, key), digest_of(ascii(text).encode())
        self._on_seen(name)
        if self._unread.get(name) != digest:
            self._unread[name] = digest
            yield NotUnderstood(kind=seen.kind, key=key, error=text)

    def unreadable_kinds(self) -> tuple[UnreadableKind, ...]:
        """Return the kinds of the existing objects that the log lacks, since they cannot be read."""
        kinds = {
            UnreadableKind(kind, key.rpartition("/")[0])
            for api_group, kind, key in self._unread
            if (kind, key) not in self._known and (api_group, kind) not in EVENTS
        }
        return tuple(sorted(kinds))

    def known_keys(self, api_group: str, kind: str) -> Iterator[str]:
        """The keys of the objects of a kind that are remembered; some of them twice."""
        for names in (self._unread, self._events):
            yield from (name[2] for name in names if name[:2] == (api_group, kind))
        yield from self._only_read.known_keys(api_group, kind)
        if (own := SCHEDULING_KINDS_BY_NAME.get((api_group, kind))) is not None:
            keys = (key for each, key in self._known if each == kind)
            yield from (key for key in keys if not self._gangs.is_derived_group(own, key))
        elif adapter_for_kind(api_group, kind) is not None:
            yield from self._gangs.gang_keys_of(api_group)

    # The methods for an observation return the key of its object.

    def _observe_deletion(
        self, seen: Observation, kind: Kind | None, at: int
    ) -> Generator[Payload, None, str]:
        """Yield the events for a deleted object. Only its name is read, since the rest may be unreadable."""
        key = (
            best_effort_object_key(seen.object)
            if seen.pod is None
            else to_indexable_key(seen.pod.metadata.key)
        )
        if kind is None:
            if (seen.api_group, seen.kind) in EVENTS:
                self._events.pop((seen.api_group, seen.kind, key))
                yield from self._only_read.events.drop(key)
            if (adapter := adapter_for_kind(seen.api_group, seen.kind)) is not None:
                yield from self._gangs.drop_gang(adapter.system, key)
                yield from self._update_pod_waits_for_workload(adapter, key, None, at)
        elif kind is POD:
            yield from self._forget_pod(key)
        elif kind in GROUP_KINDS:
            if kind is POD_GROUP:
                self._group_schedulers.pop(key)
            yield from self._gangs.drop_group(kind, key)
        else:
            yield from self._objects.forget(kind, key)
        return key

    # Pods

    def _observe_pod(self, seen: Observation, at: int) -> Generator[Payload, None, str]:
        form = TrimmedPod if isinstance(seen.object, dict) else LazyPod
        pod: TrimmedPod = seen.pod or decode_as(seen.object, form)
        key, uid = validate_indexable_name(pod.metadata.key), pod.metadata.uid
        node = intern(validate_indexable_name(pod.spec.node_name)) if pod.spec.node_name else None
        nominated = None if node else validate_indexable_name(pod.status.nominated_node_name or "") or None
        previous = self._known.get((POD.name, key))
        if previous is not None and previous.uid != uid:
            yield from self._forget_pod(key)
            previous = None
        verdicts = list(verdicts_of_pod(pod)) if pod.status.conditions else None
        body, digest = self._manifest_if_changed(seen.object, pod, previous)
        group = None if previous is None else previous.group
        is_alone = previous is None and self._gangs.put_daemon_without_gang(key, pod)
        if not is_alone and (body is not None or self._gangs.pod_names_missing_gang(pod, group)):
            group = yield from self._gangs.resolve_group_of_pod(pod, key)
        if previous is None and group is not None and pod.spec.scheduling_group is not None:
            self._note_scheduler_of_group(group, pod.spec.scheduler_name or DEFAULT_SCHEDULER)
        logged = () if previous is None else previous.verdicts
        if logged and node is not None:
            logged = tuple(each for each in logged if each.condition != POD_SCHEDULED)
        phase = intern(pod.status.phase or "Pending")
        started = pod.status.start_time and intern(pod.status.start_time)
        owner = controlling_owner(pod.metadata.owner_references)
        waits_for = None if node else intern(pod.spec.scheduler_name or "")
        priority = pod.spec.priority or 0
        now = KnownObject(
            uid, digest, logged, group, node, priority, phase, started, nominated, owner, waits_for
        )
        wait = None if is_alone else self._waits.put_pod(key, pod, seen.object, at)
        if wait is not None and previous is not None:  # before the manifest that removes its gates
            yield self._wait_changed_event(key, wait)
        has_conditions = seen.pod is None
        if previous is None or now != previous:
            times = unlogged_pod_times(pod, seen.object, previous, has_conditions=has_conditions)
            yield from _pod_change_events(key, previous, now, body, wait, times)
            self._known[POD.name, key] = now
        if not is_alone:
            yield from self._gangs.put_pod(key, pod, group)
        if verdicts:
            yield from self._log_new_verdicts(POD.name, key, verdicts, at)
        if previous is not None and node is None and nominated != previous.nominated:
            # After the verdict, since the attempt which nominates a Pod has not seen that nomination.
            yield PodNominated(pod=key, uid=uid, group=group, node=nominated)
        if self._early:
            yield from self._log_deferred_event_verdict(POD.name, key, at)
        yield from self._only_read.log_pod_status(
            key, pod, seen.object, at, is_new=previous is None, has_conditions=has_conditions
        )
        return key

    def _note_scheduler_of_group(self, group: str, scheduler: str) -> None:
        if scheduler == DEFAULT_SCHEDULER:
            self._group_schedulers.pop(group)
        elif self._group_schedulers.get(group) != scheduler:
            self._group_schedulers[group] = scheduler
            self._group_schedulers.drop_oldest_beyond(_MAX_GROUP_SCHEDULERS)  # of groups that never came

    def _forget_pod(self, key: str) -> Iterator[Payload]:
        """Forget a deleted Pod, and yield PodDeleted and the changes of its gang."""
        if (known := self._known.pop((POD.name, key))) is not None:
            yield from self._only_read.forget_pod(key)
            yield PodDeleted(key=key, group=known.group, node=known.node, uid=known.uid)
        self._waits.drop_pod(key)
        yield from self._gangs.drop_pod(key)

    def _update_pod_waits_for_workload(
        self,
        adapter: GangSystemAdapter,
        key: str,
        workload: tuple[TrimmedMetadata, ForeignGang] | None,
        at: int,
    ) -> Iterator[Payload]:
        """Yield PodUpdated for each Pod whose wait start changes as a Kueue Workload changes or goes."""
        if isinstance(adapter, Kueue):
            yield from starmap(self._wait_changed_event, self._waits.put_workload(key, workload, at))

    def _wait_changed_event(self, key: str, wait: Wait) -> PodUpdated:
        return PodUpdated(key=key, group=self._known[POD.name, key].group, wait=wait)

    def _update_groups_after_deletion(self, kind: Kind, key: str) -> Iterator[Payload]:
        return self._gangs.update_groups_after_deletion(kind, key)

    def _group_and_owner_of(self, pod: str) -> tuple[str | None, str | None]:
        known = self._known.get((POD.name, pod))
        return (None, None) if known is None else (known.group, known.owner)

    def _manifest_if_changed(
        self, source: Source, pod: TrimmedPod, known: KnownObject | None
    ) -> tuple[msgspec.Raw | None, bytes]:
        """Return a Pod's manifest for the log (None if unchanged), and its digest."""
        if known is not None and self._is_unchanged_ended_pod(pod, known):
            return None, known.body
        if (resized := with_requests_during_resize(pod, source)) is not None:
            source, pod = resized, decode_as(resized, TrimmedPod)
        if (extended := with_device_overhead(pod, source)) is not None:
            source, pod = extended, decode_as(extended, TrimmedPod)
        encoded = EncodedPod(pod)
        written = user_written_fields(source) if self._keeps_all else None
        if written is None:
            digest = encoded.digest
        else:
            digest = digest_of(
                canonical_json({**written, "spec": {**written.get("spec", {}), "nodeName": ""}})
            )
        if any(made := (pod.status.resource_claim_statuses, pod.status.extended_resource_claim_status)):
            digest = digest_of(digest + canonical_json(made))
        if known is not None and known.body == digest and known.node in (None, pod.spec.node_name):
            return None, digest
        body = encoded.checked_manifest()
        if written is not None:
            body = merge_written_fields(body, written)
            self._objects.manifests.check(POD.name, pod.metadata.key, body)
        return body, digest

    def _is_unchanged_ended_pod(self, pod: TrimmedPod, known: KnownObject) -> bool:
        """Return whether a Pod was already logged as ended, so that further changes can be ignored."""
        if self._keeps_all or known.phase not in TERMINAL_PHASES:
            return False
        return (pod.status.phase, pod.spec.node_name) == (known.phase, known.node)

    # Other kinds

    def _observe_object(self, seen: Observation, kind: Kind, at: int) -> Generator[Payload, None, str]:
        conditions: Sequence[TrimmedCondition] = ()
        version = seen.version
        if kind is NODE:
            node = decode_as(seen.object, TrimmedNode)
            if node.status.allocatable is None:  # as the API server does, in SetDefaults_NodeStatus
                node.status.allocatable = node.status.capacity
            node.status.declared_features = node.status.declared_features or []  # see `node_facts`
            metadata, body = node.metadata, msgspec.Raw(canonical_json(node))
        else:
            metadata = decode_as(seen.object, TrimmedObject).metadata
            manifest = decode_without_nulls(seen.object)
            version = manifest.get("apiVersion", version)
            conditions = () if kind not in GROUP_KINDS else conditions_in(manifest)
            body = trimmed_manifest(kind, metadata, manifest, _failed_conditions_to_log(kind, manifest))
        key: str = metadata.key
        if kind is PRIORITY_CLASS and key in SYSTEM_CLASSES:
            return key
        if self._keeps_all:
            written = user_written_fields(seen.object)
            upgrade_to_v1(kind, written)
            body = merge_written_fields(body, written)
        body = convert_api_version(kind, version, body)
        if kind in GROUP_KINDS:
            yield from self._gangs.put_group(kind, key, metadata.uid, body)
        else:
            yield from self._objects.log_if_new_or_changed(kind, key, metadata.uid, body)
        if kind is WORKLOAD:
            yield from self._gangs.put_workload(key, body)
        scheduler = self._group_schedulers.get(key) if kind is POD_GROUP else None
        verdicts = verdicts_of_group(conditions, scheduler or DEFAULT_SCHEDULER)
        yield from self._log_new_verdicts(kind.name, key, verdicts, at)
        return key

    def _observe_gang(
        self, seen: Observation, adapter: GangSystemAdapter, at: int
    ) -> Generator[Payload, None, str]:
        metadata: TrimmedMetadata = decode_as(seen.object, TrimmedObject).metadata
        if not metadata.namespace:
            raise ValueError("metadata.namespace: Required value")
        gang = adapter.parse_gang(metadata, decode_without_nulls(seen.object))
        original = canonical_json(user_written_fields(seen.object)).decode() if self._keeps_all else None
        found = ObservedGang(metadata, gang, seen.api_group, original)
        yield from self._gangs.put_gang(adapter.system, found)
        yield from self._update_pod_waits_for_workload(adapter, metadata.key, (metadata, gang), at)
        root = self._gangs.root_group_of(adapter.system, metadata.key)
        yield from self._log_new_verdicts(root.kind.name, root.key, gang.verdicts, at)
        yield from self._log_deferred_event_verdict(root.kind.name, root.key, at)
        return metadata.key

    # What schedulers report

    def _observe_kube_event(self, seen: Observation, at: int) -> Generator[Payload, None, str]:
        event: TrimmedEvent = decode_as(seen.object, TrimmedEvent)
        key, verdict = event.metadata.key, verdict_from_event(event)
        # Kubernetes lets a user write an Event about an object of another namespace.
        if verdict is not None and event.metadata.namespace in (None, event.subject_ref.namespace):
            name, digest = (
                (seen.api_group, seen.kind, key),
                digest_of(canonical_json((event.subject_ref.uid, verdict))),
            )
            if self._events.get(name) == digest:
                return key
            self._events[name] = digest
            self._events.drop_oldest_beyond(_MAX_EVENTS)
            yield from self._log_or_defer_event_verdict(event.subject_ref, verdict, at)
        elif (
            is_worth_storing(event)
            or self._only_read.events.may_resolve_stored_warning(event)
            or self._event_may_delay_pod_start(event)
        ):
            yield from self._only_read.events.put(event, at)
            return key
        if self._is_only_trace_of_scheduler(event, at):
            yield from self._only_read.events.put(event, at, is_note=True)
        return key

    def _is_only_trace_of_scheduler(self, event: TrimmedEvent, at: int) -> bool:
        """Whether a scheduler says what no verdict has: it preempted a deleted Pod, or why a Pod waits."""
        about = event.subject_ref
        if about.kind != POD.name or event.metadata.namespace not in (None, about.namespace):
            return False
        pod = self._known.get((POD.name, about.key))
        if pod is None or pod.uid != about.uid:
            return event.reason == "Preempted" and is_worth_storing(event)
        if not pod.waits_for or (event.reason == "FailedScheduling" and pod.verdicts):
            return False
        return explains_wait(event, pod.waits_for, at)

    def _event_may_delay_pod_start(self, event: TrimmedEvent) -> bool:
        """Whether `event` reports a pull or a postStart hook that a Pod may still wait for."""
        about = event.subject_ref
        is_hook = event.reason == STARTED and self._only_read.hooked.get(about.key) is not None
        is_own = event.metadata.namespace in (None, about.namespace)
        if not (is_own and (is_hook or event.reason == PULLING)):
            return False
        pod = self._known.get((about.kind, about.key))
        return pod is not None and pod.phase == "Pending"

    def _log_or_defer_event_verdict(
        self, about: EventObjectRef, verdict: ReportedVerdict, at: int
    ) -> Iterator[Payload]:
        """Log the verdict of a Kubernetes Event, or store it until its object is observed."""
        kind, key = POD.name, about.key
        adapter = adapter_for_kind(about.api_version.rpartition("/")[0], about.kind)
        if adapter is not None:
            key = self._gangs.log_key_for(adapter.system, about.key)
            kind = next(
                (each.name for each in GROUP_KINDS if (each.name, key) in self._known), POD_GROUP.name
            )
        known = self._known.get((kind, key))
        if known is None or known.uid != about.uid:
            self._early[_deferred_verdict_key(about.key, about.uid)] = verdict
            self._early.drop_oldest_beyond(_MAX_EARLY_EVENTS)  # of objects that are gone
        else:
            yield from self._log_event_verdict(kind, key, verdict, at)

    def _log_deferred_event_verdict(self, kind: str, key: str, at: int) -> Iterator[Payload]:
        verdict = self._early.pop(_deferred_verdict_key(key, self._known[kind, key].uid))
        if verdict is not None:
            yield from self._log_event_verdict(kind, key, verdict, at)

    def _log_event_verdict(self, kind: str, key: str, verdict: ReportedVerdict, at: int) -> Iterator[Payload]:
        """Log the verdict of a Kubernetes Event, unless a newer one is known.

        If a condition has the same message, only its attempt count and time are updated. This cannot flood
        the log: after 25 repeats, schedulers write an Event only every five minutes.
        """
        logged = _verdicts_by_condition(self._known[kind, key]).get(verdict.condition)
        if logged is not None and (verdict.last or 0) < (logged.last or 0):
            return  # an older Event, which a list can have after a newer one
        if not verdict.message or verdict.condition == POD_SCHEDULED:
            text = verdict.message.removesuffix(" ...")
            if logged is None or logged.status != "False" or not logged.message.startswith(text):
                return
            verdict = logged._replace(attempts=verdict.attempts, last=verdict.last)
        if logged is None or logged.status != "True":
            yield from self._log_new_verdicts(kind, key, [verdict], at)

    def _log_new_verdicts(
        self, kind: str, key: str, verdicts: Sequence[ReportedVerdict], at: int
    ) -> Iterator[Payload]:
        known = self._known.get((kind, key))
        if known is None or not verdicts:
            return
        logged = _verdicts_by_condition(known)
        for reported in verdicts:
            verdict = reported._replace(message=mask_message(reported.message))
            if not is_new_verdict(verdict, logged.get(verdict.condition)):
                continue
            logged[verdict.condition] = verdict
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
        self._known[kind, key] = replace(known, verdicts=tuple(logged.values()))


def _pod_change_events(
    key: str,
    previous: KnownObject | None,
    now: KnownObject,
    body: msgspec.Raw | None,
    wait: Wait | None,
    times: PodTimes | None,
) -> list[Payload]:
    """Return the log events for a new or changed Pod. `body` is its manifest, or None if unchanged."""
    group, node = now.group, now.node
    if previous is None:
        assert body is not None, "a new Pod has a manifest"
        return [PodAdded(key=key, group=group, node=node, object=body, wait=wait, times=times)]
    if body is not None:
        return [PodUpdated(key=key, group=group, node=node, object=body, times=times)]
    changes: list[Payload] = []
    if previous.group != group:
        changes.append(PodUpdated(key=key, group=group, node=previous.node))
    if node is not None and previous.node is None:
        changes.append(PodPlaced(pod=key, uid=now.uid, group=group, node=node))
    if (previous.phase, previous.start_time) != (now.phase, now.start_time):
        status = encode_status(now.phase, now.start_time)
        changes.append(PodUpdated(key=key, group=group, node=node, status=status, times=times))
    return changes


def _deferred_verdict_key(key: str, uid: str) -> str:
    """Return `namespace/uid` as the key of a deferred verdict, so Events cannot cross namespaces."""
    return to_indexable_key(f"{key.partition('/')[0]}/{uid}")


def _verdicts_by_condition(known: KnownObject) -> dict[str, ReportedVerdict]:
    return {verdict.condition: verdict for verdict in known.verdicts}


def _failed_conditions_to_log(kind: Kind, manifest: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the failed conditions of a group or a volume claim, except for the verdict of a scheduler."""
    if kind not in (*GROUP_KINDS, PERSISTENT_VOLUME_CLAIM):
        return []
    failed = trim_failed_conditions(manifest.get("status"))
    return [each for each in failed if not each.get("type", "").endswith("Scheduled")]
