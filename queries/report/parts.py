"""What a job consists of: its Pods, and its parts, which are its groups and objects such as a Job.

All times follow one rule, that of `Seen.when`.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any, Final, NamedTuple
from zlib import crc32

import msgspec

from ganger.domain.creation.defaults import with_defaults
from ganger.domain.kube.gpu_names import gpu_devices_in
from ganger.domain.kube.resources import amounts_of, effective_requests
from ganger.domain.kube.times import SECOND
from ganger.domain.state.objects import Pod
from ganger.domain.state.read_objects import ReadObject
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import moment
from ganger.live.jobs.owners import Maker
from ganger.live.jobs.reader import JobReader, Progress
from ganger.live.jobs.readers.batch import BatchJobReader, CronJobReader
from ganger.live.observing.kept_objects import KeptPodSpec
from ganger.live.read_kinds.gang_queues import KAI_POD_GROUP, VOLCANO_POD_GROUP
from ganger.live.read_kinds.kueue import KUEUE_WORKLOAD

QUEUED_KINDS: Final = (KUEUE_WORKLOAD.name, VOLCANO_POD_GROUP.name, KAI_POD_GROUP.name)
"""A log has each of these objects twice under one key: as it was read, and as a group."""

UNREADABLE: Final = (ValueError, msgspec.DecodeError)
"""What reading an object raises if it is not what its kind says."""

_QUEUE_LABEL: Final = "kueue.x-k8s.io/queue-name"
_TELLS_MORE: Final = re.compile(rb'"type":"(?!Suspended)|"ready":')
_ADMISSION_GATE: Final = "kueue.x-k8s.io/admission"


class Seen(NamedTuple):
    """The log saw a change `at` a time. That is late if the object's own time is over `slack` earlier."""

    at: int
    slack: int = 2 * SECOND

    def when(self, own: int | None) -> int:
        """The log's time is finer than an object's whole seconds, but is wrong for a list or after a gap."""
        return own if own is not None and own < self.at - self.slack else self.at


GATED, PENDING, ON_NODE, SUCCEEDED, OVER = STAGES = range(5)
"""Of a Pod. One that is OVER has failed, or is being deleted without a node."""


class PodLife(msgspec.Struct, array_like=True, gc=False):
    """A Pod. `preempted` is when it became a victim. It `is_leaving` if it failed or is being deleted."""

    maker: Maker
    created: int
    group: str | None = None
    stage: int = OVER
    gpus: int = 0
    bound: int | None = None
    started: int | None = None
    preempted: int | None = None
    is_leaving: bool = False
    released: int | None = None

    def read(self, pod: Pod, seen: Seen) -> None:
        """A `startTime` tells when the kubelet took the Pod. It dates the start if the log missed that."""
        phase, own = pod.phase, pod.started_us
        self.is_leaving = phase == "Failed" or pod.deletion is not None
        if pod.node is None:
            self.bound = None
            waits = GATED if _ADMISSION_GATE in pod.spec.gates else PENDING
            self.stage = OVER if self.is_leaving or pod.terminal else waits
            return
        self.stage = _ENDED.get(phase, ON_NODE)
        if self.started is not None:
            return
        has_run = phase in ("Running", "Succeeded") or (phase == "Failed" and own and not pod.deletion)
        if self.bound is None or self.bound == seen.at:
            taken = seen.when(pod.created_us if own is None and has_run and self.bound is None else own)
            self.bound = max(self.created, min(taken, pod.condition.since) if pod.condition else taken)
            self.started = max(self.bound, taken) if has_run else None
        elif has_run:
            self.started = seen.at if phase == "Running" else max(self.bound, own or 0)


_ENDED: Final = {"Succeeded": SUCCEEDED, "Failed": OVER}


class Part(msgspec.Struct, array_like=True, gc=False):
    """A group, or an object that wants so many `pods` with so many `gpus` in all, and `needs` some to start.

    It `holds` its job while it is suspended or not admitted; `admitted` is when that last ended, 0 if never.
    It `is_top` if it is the job itself. The creation of one that `is_standing` does not begin a wait: it is a
    CronJob, a service that is older than the log, or wants no Pod. `ran` is a time at which it had started.
    """

    maker: Maker
    created: int
    is_group: bool
    is_top: bool = False
    is_standing: bool = False
    pods: int = 0
    needs: int = 0
    gpus: int = 0
    holds: bool = False
    is_inactive: bool = False
    admitted: int = 0
    ran: int | None = None
    ended: int | None = None
    queue: str = ""
    local_queue: str = ""
    preemptions: int = 0
    digest: int = 0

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
        before, self.digest = self.digest, crc32(_decode_spec(found.body).spec)
        return before != self.digest or _TELLS_MORE.search(found.body) is not None

    def read_job(self, state: State, reader: JobReader, manifest: Mapping[str, Any], seen: Seen) -> None:
        """Read the object of a job. Raises one of UNREADABLE."""
        facts = reader.facts(manifest)
        end = facts.succeeded or facts.failed
        self.ended = None if end is None else self.ended or seen.when(end.since or None)
        status = msgspec.convert(manifest.get("status") or {}, _Status)
        if self.ran is None and (facts.succeeded or (facts.manager and facts.says(Progress.RUNS))):
            self.ran = moment(status.start_time, self.created)
        self.local_queue = (manifest["metadata"].get("labels") or {}).get(_QUEUE_LABEL, "")
        if isinstance(reader, CronJobReader):
            self.is_standing = True  # its Jobs tell the rest
            return
        self.hold(bool(facts.suspended) and reader.can_be_queued, seen, status.since("Suspended", "False"))
        if end is not None:
            if self.pods:
                return
            facts = reader.facts({**manifest, "status": {}})  # what it wanted
        roles = reader.reserved(manifest, facts) if self.holds else facts.roles
        self.pods = sum(role.number for role in facts.roles)
        self.needs = facts.minimum or 0
        self.gpus = sum(role.number * _gpus(state, role.template) for role in roles)
        self.is_standing |= bool(facts.zero)

    def read_group(self, state: State, spec: Mapping[str, Any]) -> None:
        """A Workload of Kueue has the templates of its Pods, and a PodGroup of Volcano their sum."""
        with suppress(*UNREADABLE):  # the Pods then tell the GPUs
            summed = gpu_devices_in(amounts_of(spec.get("requests") or {}).items())
            self.gpus = summed + sum(each["number"] * _gpus(state, each) for each in spec.get("podSets", ()))

    def read_queued(self, kind: str, found: ReadObject, seen: Seen) -> list[int]:
        """Read an object of one of the QUEUED_KINDS; the times of the preemptions that are news."""
        queued = _decode_queued(found.body)
        spec, status = queued.spec, queued.status
        if kind != KUEUE_WORKLOAD.name:
            self.queue = spec.queue or "default"
            self.hold(kind == VOLCANO_POD_GROUP.name and status.phase in ("", "Pending"), seen)
            return []
        admitted, evicted, finished = map(status.since, ("Admitted", "Evicted", "Finished"))
        self.local_queue, self.is_inactive = spec.queue_name, not spec.active
        self.queue = status.admission.cluster_queue or self.queue
        self.ended = None if finished is None else self.ended or seen.when(finished)
        self.hold(admitted is None or evicted is not None, seen, admitted)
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
                return moment(each.last_transition_time, 2**62)
        return None


class _Queued(_Read, frozen=True):
    spec: _Spec = _Spec()
    status: _Status = _Status()


class _WithSpec(msgspec.Struct):
    spec: msgspec.Raw = msgspec.Raw()


_decode_spec: Final = msgspec.json.Decoder(_WithSpec).decode
_decode_queued: Final = msgspec.json.Decoder(_Queued).decode


def _gpus(state: State, template: Mapping[str, Any] | None) -> int:
    return _gpus_in_spec(msgspec.json.encode((template or {}).get("spec") or {}), state.gpu_claims.named)


@lru_cache(maxsize=1024)
def _gpus_in_spec(text: bytes, named: tuple[str, ...]) -> int:
    """A template often has only limits, which become the requests of its Pods."""
    spec = msgspec.json.decode(msgspec.json.encode(msgspec.json.decode(text, type=KeptPodSpec)))
    return max(0, gpu_devices_in(effective_requests(with_defaults(spec, (), None)).items(), named))
