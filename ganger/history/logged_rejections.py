"""Reads the rejections by schedulers from a log: ganger's failed attempts, and the verdicts of others.

Another scheduler reports one attempt in many verdicts: one for each Pod, and one for the group. A *round* is
the verdicts of a gang that belong together. It ends at a pause, or before a second verdict on the same
object. A round makes one rejection for each distinct set of reasons.

A rejection has the position of its first event. A round that crosses the edge of a range is read whole, so a
rejection is the same in each page and each period that has its position.
"""

from bisect import bisect
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain
from operator import attrgetter, itemgetter
from typing import Final, NamedTuple

import msgspec

from ganger.domain.caches import bounded_cache
from ganger.domain.events import GroupAttempted, VerdictObserved
from ganger.domain.events.upcasters import EVENT_READER
from ganger.history.history import MAX_PAUSE_US, decode_attempt, require_attempt_payload
from ganger.history.times.moments import Moment
from ganger.interpreting.describing.rejection_reasons import (
    VAGUE_REASONS,
    attempt_message,
    attempt_reasons,
    message_reasons,
)
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.queues.refusals import is_over_kai_queue
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED, GATED
from ganger.store.chain import StoredEvent
from ganger.store.errors import DamagedEvent
from ganger.store.log_reader import ATTEMPT
from ganger.store.skipped_damage import skip_or_raise
from ganger.worker.cluster_view import ClusterView

_VERDICT: Final = VerdictObserved.__name__

_cached_message_reasons = bounded_cache(4096, key_bytes=1024)(message_reasons)

_ERROR_REASONS: Final = ("SchedulerError", "PodGroupError", "CompositePodGroupError")


class LoggedRejection(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A rejection. `at` is in microseconds, and `events` has the positions of all its events.

    At the scheduling stage, it has either ganger's `attempt`, with its findings, or the `verdicts` of another
    scheduler. At an earlier stage it has neither, and stands until its `end`, which is None if it lasts.
    """

    position: int
    at: int
    gang: str
    scheduler: str
    outcome: str
    reasons: tuple[str, ...]
    message: str
    events: Sequence[int]
    attempt: GroupAttempted | None = None
    verdicts: Sequence[VerdictObserved] = ()
    stage: Stage = Stage.SCHEDULING
    end: Moment | None = None
    vague_for_us: int = 0
    """How long a queue took to give the exact reasons."""

    @property
    def time_of_reasons(self) -> int:
        return self.at + self.vague_for_us

    @property
    def identity(self) -> tuple[str, int, int]:
        """What a kept result about it is filed under. A queue can give its reasons later."""
        return self.gang, self.position, self.time_of_reasons

    @property
    def namespace(self) -> str:
        return self.gang.split("/")[1]

    def stood_in(self, after: int, last: int) -> bool:
        """Return True if the rejection belongs to the period that follows `after` and ends with `last`."""
        if self.stage is Stage.SCHEDULING:
            return after < self.position <= last
        return self.position <= last and (self.end is None or self.end.position > after)

    def while_standing(self, position: int) -> int:
        """Return `position`, or the last position at which the refusal stood if it has ended by then."""
        return position if self.end is None else min(position, max(self.end.position - 1, self.position))


class _Refusal(msgspec.Struct, frozen=True, gc=False):
    """A verdict by which another scheduler rejects a Pod or a group."""

    position: int
    at: int
    gang: str
    verdict: VerdictObserved
    reasons: tuple[str, ...]


class _Edge(NamedTuple):
    """The first event outside a range. Its time only saves reads, and is None if the event is damaged."""

    position: int
    at: int | None

    def is_far_from(self, refusal: _Refusal, distance_us: int) -> bool:
        return self.at is not None and abs(self.at - refusal.at) > distance_us


class RejectionReader:
    """Reads the rejections whose positions are after `after` and up to `last`, for one question.

    A pruned log retains some older events. They give findings, but are no rejections of their own.
    """

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self._log = cluster.log
        self._start = cluster.log.position_before_start()
        self._findings_by_gang: dict[str, tuple[int, GroupAttempted, tuple[str, ...]]] = {}
        self._admissions_by_gang: dict[str, list[tuple[int, str]]] = {}

    def read_beginning_in(self, after: int, last: int) -> Iterator[LoggedRejection]:
        """Yield all rejections in a range that is not pruned, in no order."""
        yield from self._from_attempts(self._log.events_of_type(ATTEMPT, after=after, until=last))
        yield from self._from_verdicts(
            self._log.events_of_type(_VERDICT, after=after, until=last), after, last
        )

    def read_containing(
        self, events: Iterable[StoredEvent], after: int, last: int, *, newest_first: bool
    ) -> Iterator[LoggedRejection]:
        """Yield the rejections in a range to which one of `events` belongs, in order."""
        after = max(after, self._start)
        own = {event.position: event for event in events if event.position > after}
        attempts = sorted(event for event in own.values() if event.type == ATTEMPT and event.position <= last)
        rejections = list(self._from_attempts(attempts))
        gangs = sorted({refusal.gang for refusal in _decode_refusals(own.values())})
        histories = self._log.events_with_their_subject(gangs, after=after, until=last)
        gang_events = sorted({event for _, event in histories})
        of_gangs = self._from_verdicts(gang_events, after, last)
        rejections += (each for each in of_gangs if not own.keys().isdisjoint(each.events))
        yield from sorted(rejections, key=attrgetter("position"), reverse=newest_first)

    def _from_attempts(self, events: Iterable[StoredEvent]) -> Iterator[LoggedRejection]:
        for stored in events:
            attempt = decode_attempt(stored)
            if attempt.outcome == "scheduled":
                continue
            try:
                findings, reasons = self._findings_and_reasons(attempt, stored.position)
            except DamagedEvent as damage:  # it repeats a damaged attempt
                skip_or_raise(damage)
                continue
            yield LoggedRejection(
                position=stored.position,
                at=stored.at,
                gang=attempt.entity,
                scheduler=attempt.scheduler,
                outcome=attempt.outcome,
                reasons=reasons,
                message=attempt_message(findings),
                events=(stored.position,),
                attempt=findings,
            )

    def _findings_and_reasons(
        self, attempt: GroupAttempted, position: int
    ) -> tuple[GroupAttempted, tuple[str, ...]]:
        """Read an attempt's findings. A repeat refers to its gang's last findings, so these are cached."""
        findings_position = attempt.same_as or position
        cached = self._findings_by_gang.get(attempt.entity)
        if cached is None or cached[0] != findings_position:
            if attempt.same_as is not None:
                attempt = require_attempt_payload(self._cluster.event(attempt.same_as))
            cached = findings_position, attempt, attempt_reasons(attempt)
            self._findings_by_gang[attempt.entity] = cached
        return cached[1:]

    def _from_verdicts(
        self, events: Iterable[StoredEvent], after: int, last: int
    ) -> Iterator[LoggedRejection]:
        """Yield the rejections in a range. `events` has all verdicts of their gangs in that range."""
        refusals_by_gang: defaultdict[str, list[_Refusal]] = defaultdict(list)
        for refusal in _decode_refusals(events):
            refusals_by_gang[refusal.gang].append(refusal)
        if not refusals_by_gang:
            return
        preceding = self._edge_at(after)
        following = self._edge_at(last + 1)
        for gang, refusals in refusals_by_gang.items():
            if gang.startswith("Pod/"):
                yield from self._from_single_pod(refusals, preceding)
                continue
            earlier = list(self._refusals_beyond(refusals[0], preceding))
            later = self._refusals_beyond(refusals[-1], following)
            for one_round in _split_into_rounds(chain(reversed(earlier), refusals, later)):
                if one_round[0].position > last:
                    break
                for rejection in _merge_round(one_round):
                    if after < rejection.position <= last and not self._awaits_admission(rejection):
                        yield rejection

    def _edge_at(self, position: int) -> _Edge | None:
        try:
            event = self._log.get(position)
        except DamagedEvent:
            return _Edge(position, None)
        return None if event is None else _Edge(position, event.at)

    def _from_single_pod(
        self, refusals: Sequence[_Refusal], preceding: _Edge | None
    ) -> Iterator[LoggedRejection]:
        """Yield the rejections of a Pod without a group. `preceding` is the last event before the range."""
        first = refusals[0]
        previous = None
        if first.verdict.attempts and preceding is not None and not preceding.is_far_from(first, 0):
            previous = next(self._refusals_beyond(first, preceding), None)
        for refusal in refusals:
            if not _only_counts(refusal, previous):
                yield _to_rejection([refusal], refusal)
            previous = refusal

    def _awaits_admission(self, rejection: LoggedRejection) -> bool:
        """Return True for a gang that its queue holds back. Volcano calls it unschedulable, with no cause."""
        if rejection.reasons not in VAGUE_REASONS:
            return False
        gang = rejection.gang
        if gang not in self._admissions_by_gang:
            self._admissions_by_gang[gang] = [
                (stored.position, verdict.status)
                for stored, verdict in decode_verdicts(self._log.history(gang))
                if verdict.condition == ADMITTED
            ]
        admissions = self._admissions_by_gang[gang]
        earlier_count = bisect(admissions, rejection.position, key=itemgetter(0))
        return earlier_count > 0 and admissions[earlier_count - 1][1] == "False"

    def _refusals_beyond(self, outermost: _Refusal, edge: _Edge | None) -> Iterator[_Refusal]:
        """Yield a gang's refusals outside a range, outwards from the first event there, up to a pause."""
        if edge is None or edge.is_far_from(outermost, MAX_PAUSE_US):
            return
        if edge.position < outermost.position:
            events = self._log.history(
                outermost.gang, after=self._start, until=edge.position, newest_first=True
            )
        else:
            events = self._log.history(outermost.gang, after=edge.position - 1)
        for refusal in _decode_refusals(events):
            if abs(refusal.at - outermost.at) > MAX_PAUSE_US:
                return
            yield refusal
            outermost = refusal


def _decode_refusals(events: Iterable[StoredEvent]) -> Iterator[_Refusal]:
    """Yield the verdicts that reject. Those on admission, eviction or a gate come from no attempt."""
    for stored, verdict in decode_verdicts(events):
        is_unscheduled = verdict.status == "False" and verdict.condition.endswith("Scheduled")
        if is_unscheduled and verdict.reason != GATED and not is_over_kai_queue(verdict):
            reasons = _cached_message_reasons(verdict.message)
            yield _Refusal(stored.position, stored.at, gang_of_verdict(verdict), verdict, reasons)


def gang_of_verdict(verdict: VerdictObserved) -> str:
    return verdict.subject if verdict.group is None else f"PodGroup/{verdict.group}"


def decode_verdicts(events: Iterable[StoredEvent]) -> Iterator[tuple[StoredEvent, VerdictObserved]]:
    for stored in events:
        if stored.type == _VERDICT:
            verdict = EVENT_READER.decode_event(stored.type, stored.line).payload
            assert isinstance(verdict, VerdictObserved)
            yield stored, verdict


def _only_counts(refusal: _Refusal, previous: _Refusal | None) -> bool:
    """Return True for an Event that was read together with the condition whose repeats it counts."""
    if previous is None or previous.at != refusal.at:
        return False
    return refusal.verdict.attempts > 0 and refusal.reasons == previous.reasons


def _split_into_rounds(refusals: Iterable[_Refusal]) -> Iterator[list[_Refusal]]:
    """Split the refusals of one gang, of which there is at least one."""
    by_subject: dict[str, _Refusal] = {}
    deadline = 0
    for refusal in refusals:
        subject = refusal.verdict.subject
        if _only_counts(refusal, by_subject.get(subject)):
            continue
        if by_subject and (refusal.at > deadline or subject in by_subject):
            yield list(by_subject.values())
            by_subject = {}
        by_subject[subject] = refusal
        deadline = refusal.at + MAX_PAUSE_US
    yield list(by_subject.values())


def _merge_round(refusals: Sequence[_Refusal]) -> Iterator[LoggedRejection]:
    """Yield a rejection for each set of reasons that the Pods of a round have.

    Most members say only that their gang was rejected, and the group sums up its members. These verdicts
    belong to the first rejection.
    """
    specific = [each for each in refusals if each.reasons not in VAGUE_REASONS]
    of_pods = [each for each in specific if each.verdict.group is not None]
    examples: dict[tuple[str, ...], _Refusal] = {}
    for refusal in of_pods or specific or refusals[:1]:
        examples.setdefault(refusal.reasons, refusal)
    members: dict[tuple[str, ...], list[_Refusal]] = {reasons: [] for reasons in examples}
    first_members = next(iter(members.values()))
    for refusal in refusals:
        members.get(refusal.reasons, first_members).append(refusal)
    for reasons, example in examples.items():
        yield _to_rejection(members[reasons], example)


def _to_rejection(refusals: Sequence[_Refusal], example: _Refusal) -> LoggedRejection:
    return LoggedRejection(
        position=refusals[0].position,
        at=refusals[0].at,
        gang=example.gang,
        scheduler=example.verdict.scheduler,
        outcome="error" if example.verdict.reason in _ERROR_REASONS else "unschedulable",
        reasons=example.reasons,
        message=example.verdict.message,
        events=[refusal.position for refusal in refusals],
        verdicts=[refusal.verdict for refusal in refusals],
    )
