"""Says which of a job's own events end a wait, and in which words."""

from collections.abc import Iterator, Sequence
from typing import Final

from ganger.audit.story.event_runs import EventRun
from ganger.domain import events as ev
from ganger.history.read_object_changes import LifecycleChange
from ganger.interpreting.findings.finding import Stage
from ganger.store.chain import StoredEvent

STARTED: Final = "it started"
CHOSEN: Final = "its nodes were chosen"
ADMITTED: Final = "it was admitted"
GREW: Final = "more of its Pods got nodes"
UNGATED: Final = "the gates were removed"
EVICTED: Final = "it was evicted"
FINISHED: Final = "it finished"
_CREATED: Final = "its Pods were created"
_RESUMED: Final = "it was resumed"
RECOVERED: Final = "the problem cleared"
_DELETED: Final = "it was deleted"
_PODS_DELETED: Final = "its Pods were deleted"
OTHER_CAUSE: Final = "the cause changed"
"""What can end a wait, among others."""

GOT_ROOM: Final = (STARTED, CHOSEN, GREW, ADMITTED)
PASSED: Final = (*GOT_ROOM, _CREATED, _RESUMED, RECOVERED)
"""The endings by which a job has passed its obstacle."""

UNTOLD: Final = ("", OTHER_CAUSE, _DELETED, _PODS_DELETED)
"""The endings that the next row says as well."""

_ENDINGS: Final = {LifecycleChange.EVICTED: EVICTED, LifecycleChange.ENDED: FINISHED}
_RELEASES: Final = {LifecycleChange.ADMITTED: ADMITTED, LifecycleChange.RESUMED: _RESUMED}


class Endings:
    """Reads the `runs` of one object. `pending` has the number of its pending Pods after each of them."""

    def __init__(self, runs: Sequence[EventRun], deletion: StoredEvent | None) -> None:
        self.runs = runs
        self.pending = list(_counts_of_pending_pods(runs))
        self._deletion = deletion

    def ending_by(self, number: int, stage: Stage) -> str | None:
        """Return how a run ends a wait in a stage, such as `it started`; None if it does not."""
        run = self.runs[number]
        return _DELETED if run.first == self._deletion else _ending_text(stage, run, self.pending[number] > 0)


def _counts_of_pending_pods(runs: Sequence[EventRun]) -> Iterator[int]:
    pending = set[str]()
    for run in runs:
        for change in run.pod_changes:
            (pending.add if change.is_pending else pending.discard)(change.pod)
        yield len(pending)


def _ending_text(stage: Stage, run: EventRun, has_pending: bool) -> str | None:
    is_early = stage in (Stage.CONTROLLER, Stage.QUEUE)
    match run.payloads[0]:
        case ev.GroupAttempted(outcome=outcome):
            return STARTED if outcome == "scheduled" else None
        case ev.PodBound() | ev.PodPlaced():
            goes_on = stage is Stage.STARTUP or (has_pending and stage is Stage.SCHEDULING)
            return None if goes_on else STARTED
        case ev.PodAdded():
            return _CREATED if stage in (Stage.CONTROLLER, Stage.CREATION) else None
        case ev.PodDeleted():
            goes_on = is_early or has_pending or stage is Stage.CREATION
            return None if goes_on else _DELETED if run.is_of_subject else _PODS_DELETED
        case ev.PodUpdated() if not run.is_bookkeeping and stage is Stage.SCHEDULING and not has_pending:
            return "its Pods ended"
        case ev.PodGroupDeleted():
            return _DELETED if run.is_of_subject else "one of its groups was deleted"
        case ev.VerdictObserved(status="True", condition=condition) if condition != "DisruptionTarget":
            return ADMITTED if is_early else None
        case _ if run.reports_restarted_pod:
            return "its containers ran again" if stage is Stage.STARTUP else None
        case _ if run.lifecycle_change is LifecycleChange.RECOVERED:
            return RECOVERED if stage is Stage.STARTUP else None
        case _ if run.lifecycle_change is not None:
            return (_ENDINGS | _RELEASES if is_early else _ENDINGS).get(run.lifecycle_change)
        case _:
            return None
