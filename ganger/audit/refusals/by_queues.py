"""The refusals of Kueue, and of the queues of Volcano and KAI. The log has them as verdicts on a gang."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Final

import msgspec

from ganger.audit.refusals.standing import REFUSED, Report, StandingRefusals
from ganger.domain import events as ev
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.objects import Group
from ganger.domain.state.state import State
from ganger.history.history import MAX_PAUSE_US
from ganger.history.logged_rejections import LoggedRejection, decode_verdicts, gang_of_verdict
from ganger.interpreting.describing.rejection_reasons import GANG_REJECTED, general_words, message_reasons
from ganger.interpreting.findings.finding import Stage
from ganger.interpreting.workloads.lives.demand import PARSE_ERRORS, PartLife
from ganger.interpreting.workloads.lives.pod_life import SeenTime
from ganger.interpreting.workloads.queues import refusals
from ganger.interpreting.workloads.read_kinds.events import KUBE_EVENT, quote_stored_event
from ganger.interpreting.workloads.read_kinds.gang_queues import VOLCANO_POD_GROUP
from ganger.interpreting.workloads.read_kinds.kueue import KUEUE_WORKLOAD
from ganger.interpreting.workloads.reporters.kai import KAI_SCHEDULER
from ganger.interpreting.workloads.trimming.verdicts import ADMITTED, SCHEDULED
from ganger.store.chain import StoredEvent
from ganger.worker.cluster_view import ClusterView

_WORDS_OF_QUEUES: Final = (ADMITTED.encode(), b"Over", b"Queue")
"""Most verdicts have none of these words, and need not be decoded."""


def gangs_in_events(events: Iterable[StoredEvent]) -> Iterator[str]:
    """Yield the gangs of which a rejection by a queue may begin at one of `events`."""
    of_queues = (each for each in events if any(map(each.line.__contains__, _WORDS_OF_QUEUES)))
    for _, verdict in decode_verdicts(of_queues):
        is_held = (verdict.condition, verdict.status) == (ADMITTED, "False") and verdict.reason
        if is_held or refusals.queue_refusal_reasons(verdict):
            yield gang_of_verdict(verdict)


def gangs_in_state(state: State) -> Iterator[str]:
    """Yield the gangs that a queue may be refusing in a State."""
    for group in (*state.groups.values(), *state.composites.values()):
        if group.foreign and _may_be_held(state, group):
            yield group.subject
    for pod in state.pods.values():
        if pod.node is None and pod.condition and refusals.is_over_kai_queue(pod.condition):
            yield pod.subject if pod.group is None else f"PodGroup/{pod.group}"


def _may_be_held(state: State, group: Group) -> bool:
    for kind in (KUEUE_WORKLOAD.name, VOLCANO_POD_GROUP.name):
        if queued := state.read_objects.get(kind, {}).get(group.key):
            part = PartLife(created=0, is_group=True, holds=True)
            with suppress(*PARSE_ERRORS):  # then its verdicts decide
                part.update_from_queue_status(kind, queued.body, SeenTime(state.at))
            return part.ended is None and (part.holds or part.is_inactive)
    members = state.members_of(group.key)
    return bool(members.pending or members.foreign or not members.bound)


def read_rejections(cluster: ClusterView, gang: str) -> list[LoggedRejection]:
    """Return all rejections of a gang by its queue, the oldest first."""
    follower = _VerdictFollower(gang)
    for stored in cluster.log.history(gang):
        if stored.type.endswith(("Observed", "Deleted", "PodPlaced")):
            follower.apply(stored)
    return [each for each in follower.refusals.rejections if not _is_usual_start(each)]


def _is_usual_start(rejection: LoggedRejection) -> bool:
    """Volcano calls a group not ready also in the cycle in which it admits the group."""
    is_short = rejection.end is not None and rejection.end.now - rejection.at <= MAX_PAUSE_US
    return is_short and refusals.NOT_ENQUEUED in rejection.reasons


class _VerdictFollower:
    def __init__(self, gang: str) -> None:
        self.refusals = StandingRefusals(gang, Stage.QUEUE)
        self._admission: ev.VerdictObserved | None = None
        self._held_at: StoredEvent | None = None
        """The last verdict on admission, if it has not admitted the gang."""

    def apply(self, stored: StoredEvent) -> None:
        match payload := EVENT_READER.decode_event(stored.type, stored.line).payload:
            case ev.VerdictObserved() if payload.condition == ADMITTED:
                self._apply_admission(stored, payload)
            case ev.VerdictObserved() if payload.condition.endswith(SCHEDULED):
                self._apply_scheduling(stored, payload)
            case ev.ObjectObserved(kind=KUBE_EVENT.name):
                said = quote_stored_event(msgspec.json.decode(payload.object))
                self._apply_complaint(said.by, said.message)
            case ev.PodPlaced():
                self.refusals.withdraw(f"Pod/{payload.pod}", stored)
            case ev.PodDeleted():
                self.refusals.withdraw(f"Pod/{payload.key}", stored)
            case ev.Deleted():
                self.refusals.lift(stored)
                self._admission = self._held_at = None
            case _:
                pass

    def _apply_admission(self, stored: StoredEvent, verdict: ev.VerdictObserved) -> None:
        """Kueue repeats the message of an eviction when it takes the quota. A failed check deactivates."""
        before, self._admission = self._admission, verdict
        self._held_at = stored if verdict.status == "False" else None
        standing = self.refusals.standing
        if standing and refusals.CHECK_FAILED in standing.reasons and refusals.is_deactivation(verdict):
            return
        repeats_eviction = before and refusals.is_eviction(before) and before.message == verdict.message
        if not repeats_eviction and (reasons := refusals.queue_refusal_reasons(verdict)):
            self.refusals.add(_to_report(stored, verdict, reasons))
        else:
            self.refusals.lift(stored)

    def _apply_scheduling(self, stored: StoredEvent, verdict: ev.VerdictObserved) -> None:
        """KAI's Queue speaks through its scheduler."""
        if reasons := refusals.queue_refusal_reasons(verdict):
            self.refusals.add(_to_report(stored, verdict, reasons))
        elif verdict.condition != SCHEDULED:
            self.refusals.withdraw(verdict.subject, stored)
        elif verdict.scheduler == KAI_SCHEDULER:
            self.refusals.lift(stored)
        elif verdict.status == "False":
            self._apply_complaint(verdict.scheduler, verdict.message)

    def _apply_complaint(self, by: str, message: str) -> None:
        """Volcano may say of a group that it leaves in the phase Pending only that the group is not ready.

        Those words can also begin a rejection by its scheduler, so the report has the position of the phase.
        """
        if self._held_at is None or self._admission is None or self._admission.scheduler != by:
            return
        if message_reasons(message) == (GANG_REJECTED,):
            report = _to_report(self._held_at, self._admission, (refusals.NOT_ENQUEUED,))
            self.refusals.add(report._replace(message=message))


def _to_report(stored: StoredEvent, verdict: ev.VerdictObserved, reasons: tuple[str, ...]) -> Report:
    return Report(
        stored,
        source=verdict.subject,
        by=verdict.scheduler,
        reasons=reasons,
        message=verdict.message,
        detail=general_words(verdict.message) if refusals.OTHER_REASON in reasons else None,
        outcome="waitingOnPreemption" if refusals.awaits_preemption(verdict.message) else REFUSED,
        is_vague=reasons in refusals.VAGUE_QUEUE_REASONS,
    )
