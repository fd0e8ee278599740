"""Decides when the failed conditions of a Pod enter the log.

Most Pods are not ready for a moment after their start, and a probe can flap for days. So a change of a Pod's
failed conditions is logged only after a delay, which doubles each time. Their end is logged at once.

    00:00  Ready=False                 00:03  Ready=True    logged at once
    00:02  still False   logged        00:04  Ready=False   logged at 00:08, if it lasts

A Pod that stays as it is causes no watch event, so its last status waits here until it is due.
"""

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from ganger.domain.kube.times import LATEST, SECOND
from ganger.interpreting.observing.journal import Journal

FIRST_DELAY_US: Final = 120 * SECOND
_MAX_DELAY_US: Final = 3600 * SECOND

_Conditions = list[dict[str, Any]]


class _Pod(NamedTuple):
    """A Pod that has or had failed conditions. Persisted: do not change the fields.

    `due_status` is the status to log at the time `due`. It is None if the log is up to date.
    """

    uid: str
    logged: _Conditions
    delay: int
    due: int = LATEST
    due_status: dict[str, Any] | None = None

    def after_logging(self, conditions: _Conditions) -> _Pod:
        return _Pod(self.uid, conditions, min(2 * self.delay, _MAX_DELAY_US))


class LastingConditions:
    def __init__(self, journal: Journal) -> None:
        self._pods = journal.open_dict("lastingConditions", str, _Pod)
        self._first_due = 0
        """No Pod is due before this time."""

    def conditions_to_log(
        self, key: str, uid: str, status: dict[str, Any], since: int, at: int
    ) -> _Conditions:
        """Return the conditions for the log, now that a Pod has `status` with its failed conditions.

        `since` is when the Pod got them, if that was not watched.
        """
        pod, failed = self._pods.get(key) or _Pod(uid, [], FIRST_DELAY_US), status["conditions"]
        due = min(pod.due, since + pod.delay)
        if failed == pod.logged:
            pod = _Pod(uid, failed, pod.delay)
        elif due <= at:
            pod = pod.after_logging(failed)
        else:
            pod = pod._replace(due=due, due_status=status)
            self._first_due = min(self._first_due, due)
        self._pods[key] = pod
        return pod.logged

    def note_recovery(self, key: str) -> None:
        """Note that a Pod has no failed condition. It keeps its delay, for the case that it flaps."""
        if (pod := self._pods.get(key)) is None:
            return
        if pod.delay == FIRST_DELAY_US:
            self._pods.pop(key)
        else:
            self._pods[key] = _Pod(pod.uid, [], pod.delay)

    def forget(self, key: str) -> None:
        self._pods.pop(key)

    def take_due(self, at: int) -> Iterator[tuple[str, str, dict[str, Any]]]:
        """Yield the key, the uid and the status of each Pod whose conditions have lasted until `at`."""
        if at < self._first_due:
            return
        for key, pod in list(self._pods.items()):
            if pod.due <= at and pod.due_status is not None:
                self._pods[key] = pod.after_logging(pod.due_status["conditions"])
                yield key, pod.uid, pod.due_status
        self._first_due = min((pod.due for _, pod in self._pods.items()), default=LATEST)
