"""What a job wants over time, by its *parts*: its groups, and objects such as a Job."""

import re
from collections.abc import Iterable, Mapping
from typing import Any, Final
from zlib import crc32

import msgspec
from msgspec.structs import replace

from ganger.domain.errors import CorruptLog
from ganger.domain.events import VerdictObserved
from ganger.domain.objects import Group
from ganger.domain.state.stored_manifests import parse_time_or
from ganger.interpreting.workloads.jobs.reader import JobFacts, JobReader, OperatorProgress
from ganger.interpreting.workloads.jobs.readers.batch import BatchJobReader
from ganger.interpreting.workloads.lives.ending import Ending, LifeState
from ganger.interpreting.workloads.lives.pod_life import SeenTime
from ganger.interpreting.workloads.read_kinds.gang_queues import KAI_POD_GROUP, VOLCANO_POD_GROUP
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.reporters.kai import KAI_SCHEDULER, is_gated_by_queue
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED, SCHEDULED

QUEUED_KINDS: Final = (KUEUE_WORKLOAD.name, VOLCANO_POD_GROUP.name, KAI_POD_GROUP.name)
"""A log has each of these objects twice under one key: as it was read, and as a group."""

PARSE_ERRORS: Final = (ArithmeticError, AttributeError, LookupError, TypeError, ValueError, CorruptLog)
"""The errors that reading an object raises if it does not match its kind."""

_QUEUE_LABEL: Final = "kueue.x-k8s.io/queue-name"
_RELEVANT_STATUS: Final = re.compile(rb'"type":"(?!Suspended)|"ready":|"failedIndexes":|"deletionTimestamp":')


class DatedDemand(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """What a job wants from the time `since` on. A number of Pods is 0 if no object gives it.

    `needs` is how many of the `wanted` Pods are enough to run. `is_held`: it is suspended or not admitted.
    `is_paused`: a user has done that, not a queue. `has_controller`: the job's own object was read.
    `has_object`: one of its parts exists, and is not being deleted. `called_off`, `has_failed`, `edited` and
    `awaits_pods` are those of its parts. `gang_needs` is the minimum of its gang, if it has just one gang.
    """

    since: int = 0
    needs: int = 0
    wanted: int = 0
    is_held: bool = False
    is_paused: bool = False
    is_scaled_to_zero: bool = False
    has_controller: bool = False
    is_service: bool = False
    called_off: int = 0
    has_failed: bool = False
    edited: int = 0
    has_object: bool = False
    awaits_pods: bool = False
    gang_needs: int = 0

    def wants_pod_gone(self, created: int) -> bool:
        return self.is_held or self.is_paused or self.is_scaled_to_zero or self.called_off > created

    @property
    def needs_all(self) -> bool:
        return 0 < self.needs == self.wanted

    @property
    def has_minimum(self) -> bool:
        return self.needs not in (0, self.wanted)


class PartLife(msgspec.Struct, array_like=True, gc=False, kw_only=True):
    """A group or workload object of a job.

    `pods`: how many it wants. `needs`: the Pods needed to start. `holds`: it is suspended or not admitted.
    `admitted`: when that last ended, 0 if never. `is_top`: it is the job's own object. `is_standing`: it is a
    service older than the log or scaled to zero, so its creation begins no wait. `ran`: a time by which it
    had started. `called_off`: when its deletion, its deadline or a command last ended it. `edited`: when the
    spec of a service last changed in more than its size. Both are 0 if that has never happened.
    `awaits_pods`: it is a group for which no owner decides, so it waits for new Pods when it has lost all.
    """

    created: int
    is_group: bool
    is_top: bool = False
    is_service: bool = False
    is_standing: bool = False
    pods: int = 0
    needs: int = 0
    holds: bool = False
    is_inactive: bool = False
    admitted: int = 0
    ran: int | None = None
    ended: int | None = None
    queue: str = ""
    local_queue: str = ""
    preemptions: int = 0
    digest: int = 0
    called_off: int = 0
    has_failed: bool = False
    edited: int = 0
    generation: int = 0
    has_succeeded: bool = False
    is_deleted: bool = False
    awaits_pods: bool = False

    @property
    def ending(self) -> Ending | None:
        """Return the end that its status reports."""
        if self.ended is None:
            return None
        if self.has_failed:
            return Ending(self.ended, LifeState.FAILED)
        return Ending(self.ended, LifeState.SUCCEEDED if self.has_succeeded else LifeState.UNKNOWN)

    def update_from_group(self, group: Group, *, has_owner: bool, is_observed: bool) -> None:
        """Only an observed cluster has controllers, which can take a group's Pods away for good."""
        self.awaits_pods = not (is_observed and (has_owner or group.foreign))

    def set_gated(self, is_gated: bool, seen: SeenTime, reported_at: int | None = None) -> None:
        """Record whether this object blocks its job's admission, and the time when it stops doing so."""
        is_undated = self.admitted in (0, seen.at)  # a verdict comes first, and has only the log's time
        if not is_gated and (self.holds or (reported_at is not None and is_undated)):
            self.admitted = seen.log_or_object_time(reported_at)
        self.holds = is_gated

    def detect_relevant_change(self, kind: str, body: bytes) -> bool:
        """Whether an update needs parsing. Job updates that only count Pods or repeat `Suspended` do not."""
        if kind != BatchJobReader.declared.name:
            return True
        job = _decode_spec(body)
        before, self.digest = self.digest, crc32(job.spec, crc32(job.metadata.labels))
        return before != self.digest or _RELEVANT_STATUS.search(body) is not None

    def update_from_job_manifest(
        self, reader: JobReader, manifest: Mapping[str, Any], seen: SeenTime
    ) -> JobFacts | None:
        """Update from a job's manifest. Raises PARSE_ERRORS.

        Returns what the job wants, or wanted before its end; None if that was known before its end.
        """
        facts = reader.parse_job(manifest)
        end = facts.succeeded or facts.failed
        self.ended = None if end is None else self.ended or seen.log_or_object_time(end.since or None)
        status = msgspec.convert(manifest.get("status") or {}, _Status)
        if self.ran is None and (
            facts.succeeded or (facts.manager and facts.reports_progress(OperatorProgress.RUNS))
        ):
            self.ran = parse_time_or(status.start_time, self.created)
        self.local_queue = (manifest["metadata"].get("labels") or {}).get(_QUEUE_LABEL, "")
        self.set_gated(
            bool(facts.suspended) and reader.can_be_queued,
            seen,
            status.condition_transition_time("Suspended", "False"),
        )
        self.has_failed = facts.failed is not None
        self.has_succeeded = facts.succeeded is not None
        is_deleted = self.is_top and "deletionTimestamp" in manifest["metadata"]
        if is_deleted or _was_ended_on_purpose(facts):
            self.called_off = seen.at
        if end is not None:
            if self.pods:
                return None
            facts = reader.parse_job({**manifest, "status": {}})  # what it wanted
        pods = sum(role.number for role in facts.roles)
        if reader.rolls_out:
            self._note_edit(manifest, seen, was_scaled=pods != self.pods)
        self.pods = pods
        self.needs = facts.minimum or 0
        self.is_service = reader.is_service
        self.is_standing |= bool(facts.zero)
        return facts

    def _note_edit(self, manifest: Mapping[str, Any], seen: SeenTime, *, was_scaled: bool) -> None:
        """Note an edit that may begin a rollout. Only the generation shows a field that the log lacks."""
        digest = crc32(msgspec.json.encode({**(manifest.get("spec") or {}), "replicas": 0}, order="sorted"))
        generation = msgspec.convert(manifest["metadata"].get("generation") or 0, int)
        has_hidden_edit = generation > self.generation and not was_scaled
        if self.digest and (digest != self.digest or has_hidden_edit):
            self.edited = seen.at
        self.digest = digest
        self.generation = generation

    def update_from_verdict(self, verdict: VerdictObserved, seen: SeenTime) -> None:
        if verdict.condition == ADMITTED:
            self.set_gated(verdict.status != "True", seen)
        elif (verdict.scheduler, verdict.condition) == (KAI_SCHEDULER, SCHEDULED):
            self.set_gated(is_gated_by_queue(verdict.reason), seen)

    def update_from_queue_status(self, kind: str, body: bytes, seen: SeenTime) -> list[int]:
        """Update from a Kueue Workload or a Volcano or KAI PodGroup; return new preemption times."""
        queued = _decode_queued(body)
        spec, status = queued.spec, queued.status
        if kind != KUEUE_WORKLOAD.name:
            self.queue = spec.queue or "default"
            if kind == VOLCANO_POD_GROUP.name:  # KAI reports in its verdicts whether a Queue gates a job
                self.set_gated(status.phase in ("", "Pending"), seen)
            return []
        admitted, evicted, finished = map(
            status.condition_transition_time, ("Admitted", "Evicted", "Finished")
        )
        self.local_queue, self.is_inactive = spec.queue_name, not spec.active
        self.queue = status.admission.cluster_queue or self.queue
        self.ended = None if finished is None else self.ended or seen.log_or_object_time(finished)
        self.set_gated(admitted is None or evicted is not None, seen, admitted)
        results = [each.reason for each in status.conditions if finished is not None]
        self.has_succeeded = "Succeeded" in results
        self.has_failed = "Failed" in results
        if self.has_succeeded:
            self.ran = self.admitted
        evictions = sum(
            each.count for each in status.scheduling_stats.evictions if each.reason == "Preempted"
        )
        news = (
            min(max(evictions, status.condition_transition_time("Preempted") is not None), _MAX_PREEMPTIONS)
            - self.preemptions
        )
        self.preemptions += max(news, 0)
        return [seen.log_or_object_time(evicted or admitted)] * news


def _was_ended_on_purpose(facts: JobFacts) -> bool:
    """Whether a job has failed by its deadline, or was aborted so that it can be resumed."""
    if facts.failed is None:
        return False
    return bool(facts.resume) or "deadline" in f"{facts.failed.reason} {facts.failed.message}".lower()


def demand_of(parts: Iterable[PartLife], since: int) -> DatedDemand:
    """Sum up what the parts of a job want. The top object overrides those that it owns."""
    top = None
    wanted = needs = edited = called_off = 0
    minimums = []
    is_queued = is_suspended = is_inactive = has_queue = has_object = awaits_pods = False
    for part in parts:
        if not part.is_deleted:
            has_object = True
            awaits_pods |= part.awaits_pods
        if part.is_top and not part.is_group:
            top = part
        has_queue |= bool(part.local_queue)
        called_off = max(called_off, part.called_off)
        edited = max(edited, part.edited)
        if part.ended is not None:
            continue
        if part.is_group:
            is_queued |= part.holds
            is_inactive |= part.is_inactive
            if part.needs:
                minimums.append(part.needs)
        else:
            is_suspended |= part.holds
            wanted += part.pods
    if top is not None and top.pods:
        wanted = top.pods
        needs = top.needs
    gang_needs = minimums[0] if len(minimums) == 1 else 0
    if not needs:
        needs = sum(minimums) if 1 < gang_needs < wanted or not wanted else wanted
    return DatedDemand(
        since,
        needs,
        wanted,
        is_held=is_queued or is_suspended,
        is_paused=is_inactive or (is_suspended and not has_queue),
        is_scaled_to_zero=top is not None and top.is_standing and not top.pods,
        has_controller=top is not None,
        is_service=top is not None and top.is_service,
        called_off=called_off,
        has_failed=top is not None and top.has_failed,
        edited=edited,
        has_object=has_object,
        awaits_pods=awaits_pods,
        gang_needs=min(gang_needs, needs),
    )


def with_demand(demands: tuple[DatedDemand, ...], new: DatedDemand) -> tuple[DatedDemand, ...]:
    """Return a job's demands after a change of its parts.

    Parts are seen in any order, so the job's own object also tells what the job wanted before. And a job
    needs no fewer Pods because its parts are deleted.
    """
    if not demands:
        return (new,)
    last = demands[-1]
    if new.has_controller != last.has_controller:
        return (new,) if new.has_controller else demands
    if not new.needs:
        new = replace(new, needs=last.needs)
    if new.since <= last.since:
        return (*demands[:-1], replace(new, since=last.since))
    return demands if replace(last, since=new.since) == new else (*demands, new)


def reported_start(parts: Iterable[PartLife]) -> int | None:
    """Return a time by which a job had started by its status. Without its own object, a Workload tells."""
    parts = list(parts)
    deciding = [part for part in parts if part.is_top] or [part for part in parts if part.is_group]
    times = (max(part.ran, *(each.admitted for each in parts)) for part in deciding if part.ran is not None)
    return next(times, None)


def reported_ending(parts: Iterable[PartLife]) -> Ending | None:
    """Return how a job ended by its status. Without its own object, the last of its Workloads tells."""
    parts = list(parts)
    if top := next((part for part in parts if part.is_top), None):
        return top.ending
    endings = [ending for part in parts if part.is_group and (ending := part.ending)]
    return max(endings) if endings and len(endings) == len(parts) else None


_MAX_PREEMPTIONS: Final = 10_000
"""The limit on the preemptions that one Workload can report."""


class _Fields(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """A base for structs that decode some fields of an object, and check their types."""


class _Spec(_Fields, frozen=True):
    queue: str = ""
    queue_name: str = ""
    active: bool = True


class _Condition(_Fields, frozen=True):
    type: str = ""
    status: str = ""
    reason: str = ""
    last_transition_time: str | None = None


class _Admission(_Fields, frozen=True):
    cluster_queue: str = ""


class _Evictions(_Fields, frozen=True):
    reason: str = ""
    count: int = 0


class _Statistics(_Fields, frozen=True):
    evictions: tuple[_Evictions, ...] = ()


class _Status(_Fields, frozen=True):
    conditions: tuple[_Condition, ...] = ()
    phase: str = ""
    start_time: str | None = None
    admission: _Admission = _Admission()
    scheduling_stats: _Statistics = _Statistics()

    def condition_transition_time(self, name: str, status: str = "True") -> int | None:
        """Return when a condition changed to `status`: far in the future if undated, None if it has not."""
        for each in self.conditions:
            if each.type == name and each.status == status:
                return parse_time_or(each.last_transition_time, 2**62)
        return None


class _QueuedObject(_Fields, frozen=True):
    spec: _Spec = _Spec()
    status: _Status = _Status()


class _WithLabels(msgspec.Struct, frozen=True):
    labels: msgspec.Raw = msgspec.Raw()


class _WithSpec(msgspec.Struct):
    metadata: _WithLabels = _WithLabels()
    spec: msgspec.Raw = msgspec.Raw()


_decode_spec: Final = msgspec.json.Decoder(_WithSpec).decode
_decode_queued: Final = msgspec.json.Decoder(_QueuedObject).decode
