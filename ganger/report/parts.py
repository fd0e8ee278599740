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
from ganger.domain.state.stored_manifests import parse_time_or, read_template
from ganger.domain.workloads.creation.template_defaults import with_admission_defaults
from ganger.domain.workloads.jobs.owners import Maker
from ganger.domain.workloads.jobs.reader import JobReader, OperatorProgress
from ganger.domain.workloads.jobs.readers.batch import BatchJobReader
from ganger.domain.workloads.read_kinds.gang_queues import KAI_POD_GROUP, VOLCANO_POD_GROUP
from ganger.domain.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.domain.workloads.read_kinds.policies import LIMIT_RANGE
from ganger.domain.workloads.trimming.trimmed_objects import TrimmedPodSpec
from ganger.report.pod_life import Seen

QUEUED_KINDS: Final = (KUEUE_WORKLOAD.name, VOLCANO_POD_GROUP.name, KAI_POD_GROUP.name)
"""A log has each of these objects twice under one key: as it was read, and as a group."""

UNREADABLE: Final = (ValueError, msgspec.DecodeError, CorruptLog)
"""What reading an object raises if it is not what its kind says."""

_QUEUE_LABEL: Final = "kueue.x-k8s.io/queue-name"
_TELLS_MORE: Final = re.compile(rb'"type":"(?!Suspended)|"ready":')


class TemplateGpus(NamedTuple):
    state: State
    counts: GpuCounts

    def of(self, holder: Mapping[str, Any], template: Mapping[str, Any] | None) -> PodGpus:
        """Of one Pod of a `template` in the object `holder`. Raises one of UNREADABLE."""
        namespace, template = holder["metadata"].get("namespace") or "", template or {}
        if self.state.read_objects.get(LIMIT_RANGE.name):  # their defaults can request GPUs
            msgspec.convert(template.get("spec") or {}, TrimmedPodSpec)
            template = with_admission_defaults(self.state, namespace, template)
        spec = _spec_in(msgspec.json.encode(template.get("spec") or {}))
        fraction = parse_gpu_fraction((template.get("metadata") or {}).get("annotations"))
        return self.counts.of_spec(namespace, spec, fraction)

    def lacks_claim(self, holder: Mapping[str, Any], template: Mapping[str, Any] | None) -> bool:
        """Whether a `template` that `of` has read names a claim, or a claim's template, that is not there."""
        namespace, devices = holder["metadata"].get("namespace") or "", self.state.devices
        return any(
            f"{namespace}/{each.get('resourceClaimName')}" not in devices.claims
            and f"{namespace}/{each.get('resourceClaimTemplateName')}" not in devices.templates
            for each in ((template or {}).get("spec") or {}).get("resourceClaims") or ()
        )


class Part(msgspec.Struct, array_like=True, gc=False):
    """A group, or an object that wants so many `pods` with so many `gpus` in all, and `needs` some to start.

    It `holds` its job while it is suspended or not admitted; `admitted` is when that last ended, 0 if never.
    It `is_top` if it is the job itself. The creation of one that `is_standing` does not begin a wait: it is a
    service that is older than the log, or is scaled to zero. `ran` is a time at which it had started.
    `asks` and `labels` are those of its templates. Its `gpus` can be too few if it `lacks_claim`, or if it
    `is_composed`: then its controller makes the templates, and the parts below it have them.
    """

    maker: Maker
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

    def hold(self, holds: bool, seen: Seen, own: int | None = None) -> None:
        """Note whether it holds its job now. `own` is when its object says that it was admitted."""
        is_undated = self.admitted in (0, seen.at)  # a verdict comes first, and has only the log's time
        if not holds and (self.holds or (own is not None and is_undated)):
            self.admitted = seen.when(own)
        self.holds = holds

    def is_news(self, kind: str, found: ReadObject) -> bool:
        """Half of the versions of a Job only count its Pods, or repeat that it is suspended or resumed."""
        if kind != BatchJobReader.declared.name:
            return True
        job = _decode_spec(found.body)
        before, self.digest = self.digest, crc32(job.spec, crc32(job.metadata.labels))
        return before != self.digest or _TELLS_MORE.search(found.body) is not None

    def read_job(
        self, gpus: TemplateGpus, reader: JobReader, manifest: Mapping[str, Any], seen: Seen
    ) -> bool:
        """Read the object of a job; whether it was just scaled to zero. Raises one of UNREADABLE."""
        facts = reader.facts(manifest)
        end = facts.succeeded or facts.failed
        self.ended = None if end is None else self.ended or seen.when(end.since or None)
        status = msgspec.convert(manifest.get("status") or {}, _Status)
        if self.ran is None and (
            facts.succeeded or (facts.manager and facts.reports_progress(OperatorProgress.RUNS))
        ):
            self.ran = parse_time_or(status.start_time, self.created)
        self.local_queue = (manifest["metadata"].get("labels") or {}).get(_QUEUE_LABEL, "")
        self.hold(bool(facts.suspended) and reader.can_be_queued, seen, status.since("Suspended", "False"))
        if end is not None:
            if self.pods:
                return False
            facts = reader.facts({**manifest, "status": {}})  # what it wanted
        roles = reader.roles_for_quota(manifest, facts) if self.holds else facts.roles
        self._ask((role.number, gpus.of(manifest, role.template)) for role in roles)
        self.lacks_claim = any(gpus.lacks_claim(manifest, role.template) for role in roles)
        self.is_composed = any(role.template is None for role in roles)
        self.labels = _labels_of(roles[0].template) if roles else {}
        had_pods, self.pods = self.pods, sum(role.number for role in facts.roles)
        self.needs = facts.minimum or 0
        self.is_standing |= bool(facts.zero)
        return bool(facts.zero and had_pods and not self.pods)

    def read_group(self, gpus: TemplateGpus, manifest: Mapping[str, Any]) -> None:
        """A Workload of Kueue has the templates of its Pods, and a PodGroup of Volcano their sum."""
        spec = manifest["spec"]
        with suppress(*UNREADABLE):  # the Pods then tell the GPUs
            summed = gpus.counts.of_amounts(parse_amounts(spec.get("requests") or {}))
            sets = ((each["number"], gpus.of(manifest, each)) for each in spec.get("podSets", ()))
            self._ask([(1, summed), *sets])

    def _ask(self, pods: Iterable[tuple[int, PodGpus]]) -> None:
        pods = list(pods)
        self.gpus = total_gpus(pods)
        self.asks = tuple(each.need for number, each in pods if number and each.need is not None)

    def read_queued(self, kind: str, found: ReadObject, seen: Seen) -> list[int]:
        """Read an object of one of the QUEUED_KINDS; the times of the preemptions that are news."""
        queued = _decode_queued(found.body)
        spec, status = queued.spec, queued.status
        if kind != KUEUE_WORKLOAD.name:
            self.queue = spec.queue or "default"
            if kind == VOLCANO_POD_GROUP.name:  # KAI tells in its verdicts whether a Queue holds a job
                self.hold(status.phase in ("", "Pending"), seen)
            return []
        admitted, evicted, finished = map(status.since, ("Admitted", "Evicted", "Finished"))
        self.local_queue, self.is_inactive = spec.queue_name, not spec.active
        self.queue = status.admission.cluster_queue or self.queue
        self.ended = None if finished is None else self.ended or seen.when(finished)
        self.hold(admitted is None or evicted is not None, seen, admitted)
        if finished is not None and any(each.reason == "Succeeded" for each in status.conditions):
            self.ran = self.admitted
        told = sum(each.count for each in status.scheduling_stats.evictions if each.reason == "Preempted")
        news = min(max(told, status.since("Preempted") is not None), _MOST) - self.preemptions
        self.preemptions += max(news, 0)
        return [seen.when(evicted or admitted)] * news


_MOST: Final = 10_000
"""Of the preemptions that one Workload can report."""


class _Read(msgspec.Struct, frozen=True, gc=False, rename="camel"):
    """Fields of an object. Their types are checked."""


class _Spec(_Read, frozen=True):
    queue: str = ""
    queue_name: str = ""
    active: bool = True


class _Condition(_Read, frozen=True):
    type: str = ""
    status: str = ""
    reason: str = ""
    last_transition_time: str | None = None


class _Admission(_Read, frozen=True):
    cluster_queue: str = ""


class _Evictions(_Read, frozen=True):
    reason: str = ""
    count: int = 0


class _Statistics(_Read, frozen=True):
    evictions: tuple[_Evictions, ...] = ()


class _Status(_Read, frozen=True):
    conditions: tuple[_Condition, ...] = ()
    phase: str = ""
    start_time: str | None = None
    admission: _Admission = _Admission()
    scheduling_stats: _Statistics = _Statistics()

    def since(self, name: str, status: str = "True") -> int | None:
        """None if the condition has another status. One without a time is as new as can be."""
        for each in self.conditions:
            if each.type == name and each.status == status:
                return parse_time_or(each.last_transition_time, 2**62)
        return None


class _Queued(_Read, frozen=True):
    spec: _Spec = _Spec()
    status: _Status = _Status()


class _WithLabels(msgspec.Struct, frozen=True):
    labels: msgspec.Raw = msgspec.Raw()


class _WithSpec(msgspec.Struct):
    metadata: _WithLabels = _WithLabels()
    spec: msgspec.Raw = msgspec.Raw()


_decode_spec: Final = msgspec.json.Decoder(_WithSpec).decode
_decode_queued: Final = msgspec.json.Decoder(_Queued).decode


def _labels_of(template: Mapping[str, Any] | None) -> dict[str, str]:
    return msgspec.convert(((template or {}).get("metadata") or {}).get("labels") or {}, dict[str, str])


@lru_cache(maxsize=1024)
def _spec_in(text: bytes) -> SchedulingSpec:
    """A template often has only limits, which become the requests of its Pods."""
    spec = msgspec.json.decode(msgspec.json.encode(msgspec.json.decode(text, type=TrimmedPodSpec)))
    return read_template(msgspec.json.encode(with_pod_defaults(spec, (), None)))
