"""Runs: the events of a history that say the same, and so are one item of its story.

Events of one type in one batch are a run, also with others between them. Attempts in a row with the same
result are a run, and so is what another program says again. Only other attempts and verdicts may stand
between those. A recorder ends a batch at any moment, so there a batch lasts until a pause. The events of
a Pod never join a run of the Pod that it replaces, unless they repeat a result in a row.
"""

from bisect import bisect
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, cached_property, partial
from typing import Final, NamedTuple

from ganger.domain import events as ev
from ganger.domain.events.envelope import decode_line
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.phrase import Audience, Ref
from ganger.domain.kube.times import LATEST, SECOND
from ganger.domain.kube.wording import by_count, count_noun, first_few
from ganger.domain.objects import TERMINAL_PHASES
from ganger.history.history import pod_phase_in, require_attempt_payload
from ganger.history.lives import log_subject_of_job
from ganger.history.lookup.recorded_kinds import find_recorded_kind
from ganger.history.read_object_changes import (
    LifecycleChange,
    ObservedChange,
    ObservedChangeDescriber,
    PodProblem,
)
from ganger.history.updates import ObjectVersions
from ganger.interpreting.describing.event_summaries import (
    describe_advice,
    describe_attempt_result,
    reason_of_decision,
    summarize_event,
)
from ganger.interpreting.describing.rejection_reasons import (
    attempt_likeness,
    general_words,
)
from ganger.interpreting.findings.changes import FieldChange
from ganger.interpreting.workloads.lives.pod_life import LifeStage, PodLife
from ganger.interpreting.workloads.read_kinds.pod_status import POD_STATUS
from ganger.store.chain import StoredEvent
from ganger.store.skipped_damage import left_out_if_unreadable
from ganger.worker.cluster_view import ClusterView

PAUSE_US: Final = 2 * SECOND

_VERBS: Final = {
    "Added": "created",
    "Updated": "changed",
    "Deleted": "deleted",
    "Bound": "bound",
    "Placed": "bound",
    "Assumed": "assigned to a node",
    "Nominated": "nominated",
    "Evicted": "preempted",
}
"""By the end of the name of an event's type."""

_GROUP_UPDATES: Final = (ev.PodGroupUpdated, ev.CompositePodGroupUpdated)
_MINIMUM_FIELDS: Final = ("minCount", "minGroupCount")


class PodChange(NamedTuple):
    """The key of a Pod, and the stage that an event has brought it to."""

    pod: str
    stage: LifeStage

    @property
    def is_pending(self) -> bool:
        return self.stage < LifeStage.ON_NODE

    @property
    def is_on_node(self) -> bool:
        return self.stage in (LifeStage.ON_NODE, LifeStage.LEAVING)


@dataclass
class EventRun:
    """Similar log events that are shown as one item of a job's history.

    `settled` is the position of the run's last event within its first batch. `found` has a scheduling
    attempt's findings. `change` describes what happened to a read-only object. `objects` has each payload's
    subject, and how many objects have had that name so far. `spared` has the Pods whose eviction was
    cancelled. `is_held_back` marks the deletion of groups that did not go at once.
    `ends_nominations` marks Pods that lost their nominated nodes without an attempt of their own.
    """

    first: StoredEvent
    last: StoredEvent
    batch: int
    settled: int
    found: ev.GroupAttempted | None
    change: ObservedChange | None
    is_of_subject: bool
    ends_nominations: bool = False
    is_held_back: bool = False
    payloads: list[ev.Payload] = field(default_factory=list)
    objects: list[tuple[str, int]] = field(default_factory=list)
    spared: set[tuple[str, int]] = field(default_factory=set)
    pod_changes: list[PodChange] = field(default_factory=list)
    changed_fields: list[FieldChange] = field(default_factory=list)

    def add(self, stored: StoredEvent, payload: ev.Payload, about: tuple[str, int]) -> None:
        self.last = stored
        self.payloads.append(payload)
        self.objects.append(about)

    def merged_with(self, others: Sequence[EventRun]) -> EventRun:
        every = [self, *others]
        return replace(
            self,
            last=max(run.last for run in every),
            payloads=[each for run in every for each in run.payloads],
            objects=[each for run in every for each in run.objects],
            spared={each for run in every for each in run.spared},
        )

    @property
    def is_cancelled_eviction(self) -> bool:
        """Return True if the events are evictions that were all cancelled."""
        return bool(self.spared) and self.spared.issuperset(self.objects)

    @property
    def is_blocking_event(self) -> bool:
        """Return True if the events report that the job was blocked, such as a failed attempt."""
        match self.payloads[0]:
            case ev.GroupAttempted(outcome=outcome):
                return outcome != "scheduled"
            case ev.VerdictObserved(status=status, condition=condition):
                return status == "False" and condition != "DisruptionTarget"
            case payload:
                return isinstance(payload, ev.BindingFailed) or (
                    self.change is not None and self.change.holds and not self.reports_restarted_pod
                )

    @property
    def is_refusal(self) -> bool:
        """Return True if the events can say why the job waits."""
        is_end = self.lifecycle_change in (LifecycleChange.EVICTED, LifecycleChange.ENDED)
        return self.is_blocking_event and not (is_end or self.reports_failed_pod or self.is_bookkeeping)

    @property
    def is_scheduler_or_queue_refusal(self) -> bool:
        return self.is_blocking_event and isinstance(self.payloads[0], ev.GroupAttempted | ev.VerdictObserved)

    @property
    def reports_failed_pod(self) -> bool:
        """Return True for the status of a Pod that has failed, and so waits for nothing."""
        return not self._pod_problems.isdisjoint({PodProblem.FAILED, PodProblem.FAILED_WITH_REASON})

    @property
    def reports_restarted_pod(self) -> bool:
        """Return True for the status of a Pod whose failed containers all run again."""
        return self._pod_problems == {PodProblem.CONTAINER_RESTARTED}

    @property
    def _pod_problems(self) -> frozenset[PodProblem]:
        return self.change.pod_problems if self.change else frozenset()

    @property
    def refusal_reason(self) -> str:
        """Return the scheduler's reason, such as `Unschedulable`; empty for other kinds of event."""
        return reason_of_decision(self.payloads[0])

    @property
    def lifecycle_change(self) -> LifecycleChange | None:
        match self.payloads[0]:
            case ev.PodEvicted() | ev.VerdictObserved(condition="DisruptionTarget", status="True"):
                return None if self.is_cancelled_eviction else LifecycleChange.EVICTED
            case _:
                return None if self.change is None else self.change.turn

    @property
    def preemptors(self) -> list[Ref]:
        by = [Ref.parse(each.preemptor) for each in self.payloads if isinstance(each, ev.PodEvicted)]
        return by if self.change is None else list(self.change.preemptors)

    @property
    def is_bookkeeping(self) -> bool:
        """Return True if the events are internal detail that the job's history need not show."""
        match first := self.payloads[0]:
            case ev.PodUpdated():
                return not any(pod_phase_in(each) in ("Succeeded", "Failed") for each in self._pod_updates)
            case ev.VerdictObserved(condition="DisruptionTarget"):
                return first.status != "True"
            case ev.VerdictObserved():
                return first.status != "False" or not (first.reason or first.message)
            case ev.GroupAttempted():
                return first.outcome == "scheduled"
            case ev.PodNominated():
                return not self.ends_nominations
            case ev.Advised() | ev.PodAssumed():
                return True
            case ev.Updated():
                changes_minimum = any(each.path[-1] in _MINIMUM_FIELDS for each in self.changed_fields)
                return not (changes_minimum or self.is_held_back)
            case _ if self._pod_problems == {PodProblem.FAILED}:
                return True  # without a reason, it repeats the Pod's phase
            case _:
                return self.lifecycle_change in (LifecycleChange.MINOR, LifecycleChange.RECOVERED)

    @property
    def is_described_by_count(self) -> bool:
        """Return True if several such events are summarized as a count, like `3 Pods were created`."""
        return self.change is None and self._split_event_type_name is not None

    @cached_property
    def similarity_key(self) -> Hashable:
        """Return a key shared by runs that say the same, apart from the Pods and the figures of a refusal."""
        first = self.payloads[0]
        if self.change is not None and not self.change.said:
            return self.first.type, self.change.text, self.change.preemptors
        if self.lifecycle_change is not None:
            return self.first.type, self.lifecycle_change, self.refusal_reason
        if isinstance(first, ev.Updated):
            return self.first.type, self.objects[0], self.is_held_back, repr(self.changed_fields)
        if isinstance(first, ev.PodUpdated):
            return self.first.type, self.is_of_subject, pod_phase_in(self._pod_updates[-1])
        if self.change is None and not self.is_blocking_event:
            _, result = _source_and_result_keys(first, self.found, None)
            return self.first.type, self.is_of_subject, result
        if self.found is not None:
            return self.first.type, attempt_likeness(self.found)
        if self.change is None:
            return self.first.type, general_words(summarize_event(first, ""))
        return self.first.type, general_words(self.change.text)

    @property
    def _pod_updates(self) -> list[ev.PodUpdated]:
        return [each for each in self.payloads if isinstance(each, ev.PodUpdated)]

    def _is_seen(self, subject: str, sees: Callable[[str], bool]) -> bool:
        about = {name for payload in self.payloads for name in ev.subjects_of_event(payload)}
        by = {each.preemptor for each in self.payloads if isinstance(each, ev.PodEvicted)}
        return all(map(sees, (about | by) - {subject}))

    def described_reason(self, subject: str, sees: Callable[[str], bool]) -> str:
        """Return the outcome or reason that `describe` names; empty if it names none."""
        reason = self.refusal_reason if self.change is None else self.change.reason
        return reason if reason and self._is_seen(subject, sees) else ""

    def describe(self, subject: str, audience: Audience) -> str:
        """Summarize the events in one line; only as a count if the user may not see their objects."""
        first, is_seen = self.payloads[0], self._is_seen(subject, audience.sees)
        real_subject = audience.real_subject
        summarize = partial(summarize_event, subject=subject, real_subject=real_subject)
        if self.spared:
            return self._describe_cancelled_eviction(self._nodes_or_cause_clause(audience) if is_seen else "")
        if not is_seen:
            return self._describe_count()
        if self.is_held_back:
            return self._describe_held_deletion(subject, audience)
        if self.change is not None:
            return self.change.text + self._other_pods_clause()
        if isinstance(first, ev.GroupAttempted):
            assert self.found is not None
            return _describe_attempt(first, self.found, subject, real_subject(first.entity))
        if len(set(self.objects)) == 1 and self.changed_fields:
            return summarize(self.payloads[-1], changed=self.changed_fields)
        if len(set(self.objects)) == 1 and self.is_described_by_count and len(self.payloads) > 1:
            return summarize(self.payloads[-1])
        if len(self.payloads) == 1 or not (self.is_described_by_count or isinstance(first, ev.BindingFailed)):
            return summarize(first) + self._other_pods_clause()
        counted = self._describe_count() + self._nodes_or_cause_clause(audience)
        return self._describe_pod_phase_counts() or counted

    def _describe_held_deletion(self, subject: str, audience: Audience) -> str:
        if (count := len(set(self.objects))) > 1:
            return f"{count} groups are being deleted, once their Pods are gone"
        group = self.objects[0][0]
        name = "" if group == subject else f"{Ref.parse(audience.real_subject(group)).kind_and_name} "
        return f"{name}is being deleted, once its Pods are gone"

    def _describe_cancelled_eviction(self, by: str) -> str:
        count, what = len(self.spared), "release" if self._is_release else "preemption"
        if not self.is_cancelled_eviction:
            return f"{self._describe_count()}{by}; the {what} of {count} of them was cancelled"
        they = by_count(count, "it was", "they were")
        return f"the {what} of {count_noun(count, 'Pod')}{by} was cancelled; {they} not stopped"

    def _other_pods_clause(self) -> str:
        pods = sum(name.startswith("Pod/") for name, _ in set(self.objects))
        return f" (the same for {count_noun(pods - 1, 'other Pod')})" if pods > 1 else ""

    @property
    def _split_event_type_name(self) -> tuple[str, str] | None:
        name = "PodBound" if isinstance(self.payloads[0], ev.BindingCompleted) else self.first.type
        return next(((name.removesuffix(end), end) for end in _VERBS if name.endswith(end)), None)

    def _describe_count(self) -> str:
        """Return text such as `128 Pods were created`."""
        if self._split_event_type_name is None:
            return f"{count_noun(len(self.payloads), 'event')} of type {self.first.type}"
        (kind, ending), count = self._split_event_type_name, len(set(self.objects))
        if self.ends_nominations:
            return f"{count_noun(count, kind)} lost {by_count(count, 'its', 'their')} nomination"
        happened = "released" if self._is_release else _VERBS[ending]
        return f"{count_noun(count, kind)} {by_count(count, 'was', 'were')} {happened}"

    @property
    def _is_release(self) -> bool:
        return all(isinstance(each, ev.PodEvicted) and each.released for each in self.payloads)

    def _nodes_or_cause_clause(self, audience: Audience) -> str:
        match self.payloads[0]:
            case ev.PodBound() | ev.PodPlaced():
                nodes = {each.node for each in self.payloads if isinstance(each, ev.PodBound | ev.PodPlaced)}
                return f" to {first_few(sorted(nodes))}"
            case ev.PodEvicted():
                by = {each.preemptor for each in self.payloads if isinstance(each, ev.PodEvicted)}
                gangs = first_few(sorted(map(audience.real_subject, by)))
                return f" {'for' if self._is_release else 'by'} {gangs}"
            case ev.BindingFailed(message=message):
                return f"; the first: {message}"
            case _:
                return ""

    def _describe_pod_phase_counts(self) -> str:
        last = {
            pod: "being deleted" if each.deletion else pod_phase_in(each)
            for pod, each in zip(self.objects, self.payloads, strict=True)
            if isinstance(each, ev.PodUpdated)
        }
        phases = Counter(filter(None, last.values()))
        return ", ".join(
            f"{count_noun(count, 'Pod')} {by_count(count, 'is', 'are')} {phase}"
            for phase, count in phases.items()
        )


def group_into_runs(
    cluster: ClusterView,
    events: Iterable[StoredEvent],
    subject: str,
    pod_changes: Mapping[int, PodChange],
    cuts: Sequence[int],
    sees: Callable[[str], bool],
) -> list[EventRun]:
    """Group an object's events into runs of similar events, ordered by their first event.

    A result that is repeated after one of the positions `cuts` begins another run.
    """
    findings_at = cache(lambda position: require_attempt_payload(cluster.event(position)))
    changes = ObservedChangeDescriber(subject, cluster, sees)
    is_observed = cluster.state.observed is not None
    own, runs = log_subject_of_job(Ref.parse(subject)), list[EventRun]()
    in_batch: dict[Hashable, EventRun] = {}
    in_row: dict[Hashable, tuple[Hashable, EventRun]] = {}
    evicted_in: dict[tuple[str, int], EventRun] = {}
    created = Counter[str]()
    terminating: set[tuple[str, int]] = set()
    versions = ObjectVersions(subject, None)
    is_only_recorded = find_recorded_kind(Ref.parse(subject).kind) is not None
    last_batch, last_at, generations = 0, 0, Generations()
    attempt_batch = period = 0
    run: EventRun | None = None
    for stored in events:
        payload, batch = (
            EVENT_READER.decode_event(stored.type, stored.line).payload,
            decode_line(stored.line).batch,
        )
        if batch != last_batch and not (is_observed and stored.at - last_at <= PAUSE_US):
            in_batch.clear()
            generations = Generations()
        if bisect(cuts, stored.position) != period:
            period = bisect(cuts, stored.position)
            in_row.clear()
        last_batch, last_at = batch, stored.at
        findings = None
        if isinstance(payload, ev.GroupAttempted):
            findings = payload
            if payload.same_as is not None:
                with left_out_if_unreadable():
                    findings = findings_at(payload.same_as)
        about = _main_subject_of(payload)
        has_fields = is_only_recorded or isinstance(payload, ev.Added | ev.Updated)
        changed = versions.compare(payload, stored.position) if has_fields else None
        change = changes.describe(payload, stored, changed)
        may_complete_verdict = change is not None or isinstance(payload, ev.PodNominated)
        if may_complete_verdict and run is not None and _is_written_with_verdict(stored, run):
            run.settled = stored.position
        if change is not None and change.is_noise:
            continue
        pod_change = pod_changes.get(stored.position)
        if pod_change is not None and pod_change.stage is LifeStage.LEAVING:
            terminating.add((about, created[about]))
        is_status = isinstance(payload, ev.ObjectObserved) and payload.kind == POD_STATUS.name
        if is_status and (about, created[about]) in terminating:
            continue  # its containers end because it is deleted
        source, result = _source_and_result_keys(payload, findings, change)
        earlier, alike = (
            in_row.get(source),
            (stored.type, result, generations.generation_of(payload, pod_change), about == own),
        )
        if earlier is not None and earlier[0] == result:
            run = earlier[1]
        elif earlier is None and alike in in_batch and (change is None or source is not None):
            run = in_batch[alike]
        else:
            run = in_batch[alike] = EventRun(
                stored, stored, batch, stored.position, findings, change, about == own
            )
            runs.append(run)
        if isinstance(payload, ev.GroupAttempted):
            attempt_batch = batch
        if isinstance(payload, ev.PodNominated) and not cluster.state.is_observe_only:
            run.ends_nominations = payload.node is None and batch != attempt_batch
        created[about] += isinstance(payload, ev.Added | ev.PodAdded)
        run.add(stored, payload, (about, created[about]))
        if pod_change is not None:
            run.pod_changes.append(pod_change)
        run.changed_fields += changed or ()
        _track_cancelled_eviction(run, evicted_in)
        if batch == run.batch:
            run.settled = stored.position
        if source is None:
            in_row.clear()
        else:
            in_row[source] = result, run
    return _mark_held_deletions(runs)


def _is_written_with_verdict(stored: StoredEvent, run: EventRun) -> bool:
    """The checks need what the log has just after a verdict: the queue's object, or the Pod's nomination."""
    is_next = stored.position == run.settled + 1 and stored.at == run.first.at
    return is_next and run.last.type == ev.VerdictObserved.__name__


def _track_cancelled_eviction(run: EventRun, evicted_in: dict[tuple[str, int], EventRun]) -> None:
    payload, pod = run.payloads[-1], run.objects[-1]
    if isinstance(payload, ev.PodEvicted):
        evicted_in[pod] = run
        run.spared.discard(pod)
    elif isinstance(payload, ev.PodUpdated) and payload.spared and pod in evicted_in:
        evicted_in.pop(pod).spared.add(pod)


def _mark_held_deletions(runs: list[EventRun]) -> list[EventRun]:
    deletions = (run for run in runs if isinstance(run.payloads[0], ev.Deleted))
    gone_at = {each: run.first.at for run in deletions for each in run.objects}
    for run in runs:
        if isinstance(first := run.payloads[0], _GROUP_UPDATES) and first.deletion is not None:
            run.is_held_back = any(gone_at.get(each, LATEST) > run.last.at + PAUSE_US for each in run.objects)
    return runs


def _main_subject_of(payload: ev.Payload) -> str:
    """Return the subject of the Pod that `payload` is about, or else its first subject."""
    subjects = ev.subjects_of_event(payload)
    return next((each for each in subjects if each.startswith("Pod/")), subjects[0])


def pod_changes_by_position(stages: Mapping[int, tuple[PodLife, LifeStage]]) -> dict[int, PodChange]:
    changes = {}
    latest: dict[str, LifeStage] = {}
    for position, (life, stage) in stages.items():
        if latest.get(life.uid) is not stage:
            latest[life.uid] = stage
            changes[position] = PodChange(life.key, stage)
    return changes


def _source_and_result_keys(
    payload: ev.Payload, found: ev.GroupAttempted | None, change: ObservedChange | None
) -> tuple[Hashable, Hashable]:
    """Return two keys for merging repeated events: what emits the event (or None), and its result."""
    match payload:
        case ev.GroupAttempted() if found is not None:
            messages = (*(each.message for each in found.groups), *(each.message for each in found.shapes))
            return ("attempt", payload.entity), (payload.entity, payload.outcome, messages)
        case ev.Advised():
            return ("advice", payload.entity), (payload.outcome, payload.agreement, describe_advice(payload))
        case ev.NodesHeld():
            return None, (payload.entity, frozenset(each.node for each in payload.room))
        case ev.Updated():
            return None, payload.deletion is None
        case ev.PreemptionPaused() | ev.HoldPaused():
            return None, payload.entity
        case ev.PodUpdated():
            return None, pod_phase_in(payload) in TERMINAL_PHASES
        case ev.PodNominated():
            return None, payload.node is None
        case ev.PodStuck():
            return None, (payload.node, payload.unreachable)
        case ev.NodeRefused():
            return None, (payload.node, payload.reason)
        case ev.VerdictObserved():
            said = payload.condition, payload.status, payload.reason, payload.message
            return (payload.subject, payload.condition), said
        case ev.ObjectObserved() if change is not None and change.said:
            return (payload.kind, payload.key), change.said
    return None, None


def _describe_attempt(first: ev.GroupAttempted, found: ev.GroupAttempted, subject: str, gang: str) -> str:
    """Return `attempt 1: Unschedulable: …`, and for a group why its first Pod did not fit."""
    of = "" if subject in ev.subjects_of_event(found) or subject.startswith("Pod/") else f" of {gang}"
    text = f"attempt {first.number}{of}: {describe_attempt_result(first, subject, found)}"
    is_refused_group = first.outcome != "scheduled" and found.groups and not subject.startswith("Pod/")
    return f"{text}; {found.shapes[0].message}" if is_refused_group and found.shapes else text


class Generations:
    """Numbers a job's Pod generations from 0. A Pod created after one was lost is in the next."""

    def __init__(self) -> None:
        self._of_pods: dict[str, int] = {}
        """By subject, for the newest Pod of that name."""
        self._next = self._newest = 0

    def generation_of(self, payload: ev.Payload, change: PodChange | None) -> int:
        """Return the generation of the event's Pod, or the newest if it has none. Call in log order."""
        if isinstance(payload, ev.PodAdded):
            self._newest = self._of_pods[f"Pod/{payload.key}"] = self._next
        pod = next((each for each in ev.subjects_of_event(payload) if each.startswith("Pod/")), None)
        generation = self._newest if pod is None else self._of_pods.get(pod, 0)
        if change is not None and change.stage in (LifeStage.LEAVING, LifeStage.OVER):
            self._next = max(self._next, generation + 1)
        return generation
