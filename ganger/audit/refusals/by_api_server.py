"""The API server's refusals to create what a job needs. Controllers repeat them in Events and statuses.

Nobody reports that such a refusal is over. As in `why`, an Event counts until the job gets another Pod, or
the Event expires. A job under a ResourceQuota gets its Pods one by one, so the same refusal after a new Pod
continues its rejection, unless the job had all its Pods in between.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec

from ganger.audit.refusals.standing import Report, StandingRefusals
from ganger.domain import events as ev
from ganger.domain.events.unchecked_names import sanitize_name, sanitize_owner_kind
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import find_kind
from ganger.domain.kube.phrase import Ref
from ganger.domain.objects import TERMINAL_PHASES
from ganger.domain.state.state import State
from ganger.domain.state.stored_manifests import creation_time_or
from ganger.history.history import MAX_PAUSE_US, pod_phase_in
from ganger.history.job_subjects import subjects_of_job
from ganger.history.logged_rejections import LoggedRejection
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.read_object_changes import DeclaredKinds
from ganger.history.recent_versions import is_dump
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.creation.refusals import (
    CreationRefusal,
    is_duplicate_creation,
    may_report_refusal,
    parse_creation_refusal,
    refusal_in_status,
)
from ganger.interpreting.workloads.jobs.reader import JobFacts
from ganger.interpreting.workloads.jobs.registry import READER_OF, REPEATING_KINDS
from ganger.interpreting.workloads.lives.demand import PARSE_ERRORS
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT, quote_stored_event
from ganger.interpreting.workloads.undeclared_kinds import is_job_kind
from ganger.store.chain import StoredEvent
from ganger.worker.cluster_view import ClusterView

_API_SERVER: Final = "kube-apiserver"


def jobs_in_events(events: Iterable[StoredEvent]) -> Iterator[str]:
    """Yield the jobs of which a rejection by the API server may begin at one of `events`."""
    for seen in _possible_reports(events):
        yield from _reported_job(seen.kind, seen.key, bytes(seen.object))


def jobs_in_state(state: State) -> Iterator[str]:
    """Yield the jobs that the API server may be refusing in a State."""
    for kind, objects in state.read_objects.items():
        for each in objects.values():
            if may_report_refusal(each.body):
                yield from _reported_job(kind, each.key, each.body)


def _possible_reports(events: Iterable[StoredEvent]) -> Iterator[ev.ObjectObserved]:
    for stored in events:
        if stored.type == ev.ObjectObserved.__name__ and may_report_refusal(stored.line):
            seen = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(seen, ev.ObjectObserved)
            yield seen


def _reported_job(kind: str, key: str, body: bytes) -> Iterator[str]:
    """Yield the subject of a job, or of the job that an Event is about; nothing for other objects."""
    if kind == KUBE_EVENT.name:
        about = msgspec.json.decode(body)["about"]
        job = Ref(sanitize_owner_kind(about["kind"]), key.partition("/")[0], sanitize_name(about["name"]))
        if not (find_kind(job.kind) or find_recorded_kind(job.kind)):
            yield job.subject
    elif is_job_kind(kind) and "/" in key:
        yield f"{kind.partition('.')[0]}/{key}"


def read_rejections(cluster: ClusterView, job: str) -> list[LoggedRejection]:
    """Return all rejections of a job by the API server, the oldest first. Its child jobs have their own."""
    log = cluster.log
    subjects = subjects_of_job(cluster, Ref.parse(job))
    sources = map(ev.subject_of_read_object, _possible_reports(log.history(job)))
    histories = log.events_with_their_subject(sorted({*subjects, *sources}), until=log.head().position)
    events = sorted({event for _, event in histories})
    payloads = {each: EVENT_READER.decode_event(each.type, each.line).payload for each in events}
    follower = _JobFollower(cluster, job, subjects, payloads)
    for stored, payload in payloads.items():
        follower.apply(stored, payload)
    return follower.refusals.rejections


class _JobFollower:
    """A list brings Events, Pods and jobs in any order, so the follower looks ahead in all `payloads`."""

    def __init__(
        self,
        cluster: ClusterView,
        job: str,
        subjects: Sequence[str],
        payloads: Mapping[StoredEvent, ev.Payload],
    ) -> None:
        self.refusals = StandingRefusals(job, Stage.CREATION)
        self._job = job
        self._children = [Ref.parse(each) for each in subjects if each != job]
        self._kinds = DeclaredKinds(cluster)
        self._delay_us = 0 if is_dump(cluster, cluster.state) else MAX_PAUSE_US
        self._creation_by_position = {
            stored.position: creation_time_or(msgspec.json.decode(added.object)["metadata"], stored.at)
            for stored, added in payloads.items()
            if isinstance(added, ev.PodAdded | ev.ObjectObserved) and self._is_pod_or_run(added)
        }
        self._read_uids = {each.uid for each in payloads.values() if isinstance(each, ev.ObjectObserved)}
        read_kinds = (kind.partition(".")[0] for kind in list(cluster.state.read_objects))
        self._is_kind_read = Ref.parse(job).kind in read_kinds
        self._facts: JobFacts | None = None
        self._gone_uids: set[str] = set()
        self._active_pods: set[str] = set()
        self._last_created = self._last_refused = 0

    def apply(self, stored: StoredEvent, payload: ev.Payload) -> None:
        match payload:
            case ev.ObjectObserved(kind=KUBE_EVENT.name):
                self._apply_kube_event(stored, payload)
            case ev.ObjectObserved() if ev.subject_of_read_object(payload) == self._job:
                self._apply_job(stored, payload)
            case ev.ObjectGone() if ev.subject_of_read_object(payload) == self._job:
                self._gone_uids.add(payload.uid)
                self.refusals.lift(stored)
            case ev.ObjectGone():
                self.refusals.withdraw(ev.subject_of_read_object(payload), stored)
            case ev.PodAdded() | ev.ObjectObserved() if self._is_pod_or_run(payload):
                self._apply_creation(stored, payload)
            case ev.PodDeleted():
                self._active_pods.discard(payload.key)
            case ev.PodUpdated() if payload.deletion or pod_phase_in(payload) in TERMINAL_PHASES:
                self._active_pods.discard(payload.key)
            case _:
                pass

    @property
    def _has_all_pods(self) -> bool:
        wanted = sum(role.number for role in self._facts.roles) if self._facts else 0
        return 0 < wanted <= len(self._active_pods)

    @property
    def _wants_no_pods(self) -> bool:
        return bool(self._facts and (self._facts.has_ended or self._facts.suspended or self._facts.zero))

    def _is_pod_or_run(self, added: ev.PodAdded | ev.ObjectObserved) -> bool:
        """Return True for what the job's controller creates: the runs of a CronJob, and else Pods."""
        if self._job.partition("/")[0] not in REPEATING_KINDS:
            return isinstance(added, ev.PodAdded)
        return isinstance(added, ev.ObjectObserved) and is_job_kind(added.kind) and self._job in added.about

    def _apply_creation(self, stored: StoredEvent, added: ev.PodAdded | ev.ObjectObserved) -> None:
        if isinstance(added, ev.PodAdded) and pod_phase_in(added) not in TERMINAL_PHASES:
            self._active_pods.add(added.key)
        self._last_created = max(self._last_created, self._creation_by_position[stored.position])
        is_complete = self._has_all_pods or isinstance(added, ev.ObjectObserved)
        if is_complete and self._last_created >= self._last_refused:
            self.refusals.lift(stored)
        elif self._last_created > self._last_refused and not refusal_in_status(self._facts):
            self.refusals.pause(stored)

    def _apply_job(self, stored: StoredEvent, seen: ev.ObjectObserved) -> None:
        lacked_pods = self._facts is not None and not self._has_all_pods
        reader = self._kinds.reader_at(stored.position, seen.kind) or READER_OF[seen.kind]
        with suppress(*PARSE_ERRORS):  # `why` says what is wrong with the job; its Events still count
            self._facts = reader.parse_job(msgspec.json.decode(seen.object))
        if self._wants_no_pods or (lacked_pods and self._has_all_pods):
            self.refusals.lift(stored)
        elif refusal := refusal_in_status(self._facts):
            self.refusals.add(_to_report(stored, self._job, refusal))
        else:
            self.refusals.withdraw(self._job, stored)

    def _apply_kube_event(self, stored: StoredEvent, seen: ev.ObjectObserved) -> None:
        """A list also brings the Events of refusals that are long over. They count only if the job failed."""
        if self._job not in _reported_job(seen.kind, seen.key, bytes(seen.object)):
            return
        source = ev.subject_of_read_object(seen)
        kube_event = msgspec.json.decode(seen.object)
        refusal = self._refusal_in(kube_event)
        if refusal is None:
            self.refusals.withdraw(source, stored)  # another Event has taken its slot
            return
        refused = refusal.said.last
        recently = stored.at - self._delay_us
        is_outdated = refused < max(self._last_created, self._last_refused) or any(
            refused < created <= recently for created in self._creation_by_position.values()
        )
        has_recovered = refused <= self._last_created and self._has_all_pods
        is_deleted = kube_event["about"]["uid"] in self._gone_uids
        if not (is_outdated or has_recovered or is_deleted or self._wants_no_pods):
            self._last_refused = refused
            self.refusals.add(_to_report(stored, source, refusal))
        elif refused > recently or (self._facts and self._facts.failed and not is_outdated):
            self.refusals.add_late(_to_report(stored, source, refusal))

    def _refusal_in(self, kube_event: Mapping[str, Any]) -> CreationRefusal | None:
        """Events outlive their job. An object of an unread kind is a job only if it behaves like a job."""
        said = quote_stored_event(kube_event)
        if self._is_kind_read:
            is_job = kube_event["about"]["uid"] in self._read_uids
        else:
            is_job = bool(self._children) or said.reason.startswith("FailedCreate")
        if not is_job or "isNote" in kube_event or is_duplicate_creation(said.message, self._children):
            return None
        return parse_creation_refusal(said)


def _to_report(stored: StoredEvent, source: str, refusal: CreationRefusal) -> Report:
    return Report(stored, source, _API_SERVER, (refusal.reason,), refusal.said.message, refusal.name)
