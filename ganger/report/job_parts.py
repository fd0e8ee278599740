"""The parts of a job, beside its Pods: its groups, and objects such as a Job."""

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final, NamedTuple
from zlib import crc32

import msgspec

from ganger.domain.creation.defaults import with_pod_defaults
from ganger.domain.errors import CorruptLog
from ganger.domain.gpus.cards import GpuNeed, Gpus
from ganger.domain.gpus.counts import GpuCounts, PodGpus, total_gpus
from ganger.domain.gpus.fractions import parse_gpu_fraction
from ganger.domain.kube.resources import parse_amounts
from ganger.domain.state.objects import SchedulingSpec
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import parse_pod_template_spec, parse_time_or
from ganger.domain.workloads.creation.template_defaults import with_admission_defaults
from ganger.domain.workloads.jobs.owners import OwnerMetadata
from ganger.domain.workloads.jobs.reader import JobReader, OperatorProgress
from ganger.domain.workloads.jobs.readers.batch import BatchJobReader
from ganger.domain.workloads.read_kinds.gang_queues import KAI_POD_GROUP, VOLCANO_POD_GROUP
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.domain.workloads.read_kinds.policies import LIMIT_RANGE
from ganger.domain.workloads.trimming.trimmed_objects import TrimmedPodSpec
from ganger.report.pod_life import SeenTime

QUEUED_KINDS: Final = (KUEUE_WORKLOAD.name, VOLCANO_POD_GROUP.name, KAI_POD_GROUP.name)
"""A log has each of these objects twice under one key: as it was read, and as a group."""

PARSE_ERRORS: Final = (ValueError, msgspec.DecodeError, CorruptLog)
"""The errors that reading an object raises if it does not match its kind."""

_QUEUE_LABEL: Final = "kueue.x-k8s.io/queue-name"
_RELEVANT_STATUS: Final = re.compile(rb'"type":"(?!Suspended)|"ready":')


class TemplateGpus(NamedTuple):
    state: State
    counts: GpuCounts

    def gpus_per_pod(self, owner: Mapping[str, Any], template: Mapping[str, Any] | None) -> PodGpus:
        """Return the GPUs that one Pod of a Pod template requests. Raises one of PARSE_ERRORS."""
        namespace, template = owner["metadata"].get("namespace") or "", template or {}
        if self.state.read_objects.get(LIMIT_RANGE.name):  # their defaults can request GPUs
            msgspec.convert(template.get("spec") or {}, TrimmedPodSpec)
            template = with_admission_defaults(self.state, namespace, template)
        spec = _parse_template_spec(msgspec.json.encode(template.get("spec") or {}))
        fraction = parse_gpu_fraction((template.get("metadata") or {}).get("annotations"))
        return self.counts.of_spec(namespace, spec, fraction)

    def refers_to_missing_claim(self, owner: Mapping[str, Any], template: Mapping[str, Any] | None) -> bool:
        """Whether a Pod template refers to a ResourceClaim or claim template that does not exist."""
        namespace, devices = owner["metadata"].get("namespace") or "", self.state.devices
        return any(
            f"{namespace}/{each.get('resourceClaimName')}" not in devices.claims
            and f"{namespace}/{each.get('resourceClaimTemplateName')}" not in devices.templates
            for each in ((template or {}).get("spec") or {}).get("resourceClaims") or ()
        )


class TrackedPart(msgspec.Struct, array_like=True, gc=False):
    """A group or workload object (such as a Job) that belongs to a tracked job.

    `pods`, `gpus`: the totals that it wants. `needs`: the Pods needed to start. `holds`: it is suspended or
    not admitted. `admitted`: when that last ended, 0 if never. `is_top`: it is the job's own object.
    `is_standing`: it is a service older than the log or scaled to zero, so its creation begins no wait.
    `ran`: a time by which it had started. `asks` and `labels` come from its Pod templates. `gpus` can be too
    low if a claim is missing (`lacks_claim`), or if only its child objects have the templates
    (`is_composed`).
    """

    maker: OwnerMetadata
    created: int
    is_group: bool
    is_top: bool = False
    is_standing: bool = False
    pods: int = 0
    needs: int = 0
    gpus: Gpus = 0
    asks: tuple[GpuNeed, ...] = ()
    labels: dict[str, str] = {}
    holds: bool = False
    is_inactive: bool = False
    admitted: int = 0
    ran: int | None = None
    ended: int | None = None
    queue: str = ""
    local_queue: str = ""
    preemptions: int = 0
    digest: int = 0
    lacks_claim: bool = False
    is_composed: bool = False

    def set_gated(self, is_gated: bool, seen: SeenTime, reported_at: int | None = None) -> None:
        """Record whether this object blocks its job's admission, and the time when it stops doing so."""
        is_undated = self.admitted in (0, seen.at)  # a verdict comes first, and has only the log's time
        if not is_gated and (self.holds or (reported_at is not None and is_undated)):
            self.admitted = seen.log_or_object_time(reported_at)
        self.holds = is_gated

    def detect_relevant_change(self, kind: str, stored: ReadObject) -> bool:
        """Whether an update needs parsing. Job updates that only count Pods or repeat `Suspended` do not."""
        if kind != BatchJobReader.declared.name:
            return True
        job = _decode_spec(stored.body)
        before, self.digest = self.digest, crc32(job.spec, crc32(job.metadata.labels))
        return before != self.digest or _RELEVANT_STATUS.search(stored.body) is not None

    def update_from_job_manifest(
        self, gpus: TemplateGpus, reader: JobReader, manifest: Mapping[str, Any], seen: SeenTime
    ) -> bool:
        """Update from a job's manifest; return whether it was just scaled to zero. Raises PARSE_ERRORS."""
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
        if end is not None:
            if self.pods:
                return False
            facts = reader.parse_job({**manifest, "status": {}})  # what it wanted
        roles = reader.roles_for_quota(manifest, facts) if self.holds else facts.roles
        self._set_gpu_requests((role.number, gpus.gpus_per_pod(manifest, role.template)) for role in roles)
        self.lacks_claim = any(gpus.refers_to_missing_claim(manifest, role.template) for role in roles)
        self.is_composed = any(role.template is None for role in roles)
        self.labels = _template_labels(roles[0].template) if roles else {}
        had_pods, self.pods = self.pods, sum(role.number for role in facts.roles)
        self.needs = facts.minimum or 0
        self.is_standing |= bool(facts.zero)
        return bool(facts.zero and had_pods and not self.pods)

    def update_gpus_from_group_spec(self, gpus: TemplateGpus, manifest: Mapping[str, Any]) -> None:
        """Set the GPU requests from the Pod templates of a Kueue Workload, or a Volcano PodGroup's sum."""
        spec = manifest["spec"]
        with suppress(*PARSE_ERRORS):  # the Pods then give the GPUs
            summed = gpus.counts.of_summed_requests(parse_amounts(spec.get("requests") or {}))
            sets = ((each["number"], gpus.gpus_per_pod(manifest, each)) for each in spec.get("podSets", ()))
            self._set_gpu_requests([(1, summed), *sets])

    def _set_gpu_requests(self, pods: Iterable[tuple[int, PodGpus]]) -> None:
        pods = list(pods)
        self.gpus = total_gpus(pods)
        self.asks = tuple(each.need for number, each in pods if number and each.need is not None)

    def update_from_queue_status(self, kind: str, stored: ReadObject, seen: SeenTime) -> list[int]:
        """Update from a Kueue Workload or a Volcano or KAI PodGroup; return new preemption times."""
        queued = _decode_queued(stored.body)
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
        if finished is not None and any(each.reason == "Succeeded" for each in status.conditions):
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


def _template_labels(template: Mapping[str, Any] | None) -> dict[str, str]:
    return msgspec.convert(((template or {}).get("metadata") or {}).get("labels") or {}, dict[str, str])


@lru_cache(maxsize=1024)
def _parse_template_spec(text: bytes) -> SchedulingSpec:
    """Parse a Pod spec with defaults: a template often has only limits, which become the requests."""
    spec = msgspec.json.decode(msgspec.json.encode(msgspec.json.decode(text, type=TrimmedPodSpec)))
    return parse_pod_template_spec(msgspec.json.encode(with_pod_defaults(spec, (), None)))
