"""Writes Kubernetes Events about Pods, with a series for repeats, at a bounded rate.

Events are best effort: they are only in memory, and some are dropped if the API server does not take them.
Source: client-go, tools/events.
"""

import logging
import socket
from collections import OrderedDict
from concurrent.futures import Future
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, Final

from ganger.domain.kube.times import SECOND, rfc3339_micro
from ganger.domain.objects import Pod
from ganger.interpreting.describing.kube_events import PREEMPTED, RELEASED, EventType, truncate_note
from ganger.schedule.api_requests import MERGE_PATCH, RequestSender, ServerAnswer, WriteRequest
from ganger.schedule.status_patches import backoff_us_after_failures

REQUEST_INTERVAL_US: Final = SECOND // 50
BURST: Final = 100
"""With `REQUEST_INTERVAL_US`, the rate of kube-scheduler's own client."""
SERIES_INTERVAL_US: Final = 60 * SECOND
"""The second occurrence is written at once. After that, the count is written at most once in this time."""
MAX_SERIES: Final = 20_000
MAX_IN_FLIGHT: Final = 4
MAX_TRIES: Final = 6

_EVICTION_REASONS: Final = (PREEMPTED.reason, RELEASED.reason)

log = logging.getLogger("ganger.recorder")


@dataclass(eq=False)
class _EventSeries:
    """A Kubernetes Event and its repeats. `told` is the count written to the API server so far."""

    event: dict[str, Any]
    last_us: int
    count: int = 1
    told: int = 0
    due_us: int = 0
    failures: int = 0

    def build_request(self) -> WriteRequest:
        metadata = self.event["metadata"]
        path = f"/apis/events.k8s.io/v1/namespaces/{metadata['namespace']}/events"
        series = {"series": {"count": self.count, "lastObservedTime": rfc3339_micro(self.last_us)}}
        if self.told:
            return WriteRequest("PATCH", f"{path}/{metadata['name']}", series, MERGE_PATCH, lane="Events")
        return WriteRequest(
            "POST", path, self.event | series if self.count > 1 else self.event, lane="Events"
        )


class EventWriter:
    """Writes one Kubernetes Event per Pod and reason. A new message replaces an Event not yet written."""

    def __init__(self) -> None:
        self.dropped = 0
        self._instance = socket.gethostname()
        self._series: OrderedDict[tuple[str, str], _EventSeries] = OrderedDict()
        self._reasons: set[str] = set()
        self._waiting: dict[_EventSeries, None] = {}
        self._in_flight: dict[_EventSeries, tuple[Future[ServerAnswer], int]] = {}
        self._spent_until_us = 0
        self._named_us = 0
        self._problem: int | None = None

    def queue_event(self, pod: Pod, what: EventType, note: str, now: int, *, by: str = "") -> None:
        """Queue a Kubernetes Event about a Pod. `by` names the reporter; by default the Pod's scheduler."""
        key, note = (pod.uid, what.reason), truncate_note(note)
        series = self._series.pop(key, None)
        if series is not None and series.event["note"] == note:
            series.count, series.last_us = series.count + 1, now
        else:
            if series is not None:
                self._waiting.pop(series, None)
            series = _EventSeries(self._build_event(pod, what, note, now, by or pod.spec.scheduler), now)
        self._series[key] = series
        self._reasons.add(what.reason)
        if series not in self._in_flight:
            self._waiting[series] = None
        if (
            len(self._series) > MAX_SERIES
            and (oldest := self._series.popitem(last=False)[1]) in self._waiting
        ):
            del self._waiting[oldest]
            self.dropped += 1

    def drop_events_of_deleted_pod(self, uid: str) -> None:
        """Drop the queued Events of the deleted Pod `uid`, except those about its eviction."""
        for reason in self._reasons:
            series = self._series.pop((uid, reason), None)
            if series is not None and (reason not in _EVICTION_REASONS or len(self._waiting) > MAX_SERIES):
                self._waiting.pop(series, None)

    def advance(self, requests: RequestSender, now: int) -> None:
        """Handle the API server's responses, and send the Events that are due, within the rate limit."""
        for series, (future, count) in list(self._in_flight.items()):
            if future.done():
                del self._in_flight[series]
                self._record_result_or_retry(series, count, future.result(), now)
        # A token bucket: each request costs one interval, and at most BURST requests are saved up.
        self._spent_until_us = max(self._spent_until_us, now - BURST * REQUEST_INTERVAL_US)
        allowed = min(
            MAX_IN_FLIGHT - len(self._in_flight), (now - self._spent_until_us) // REQUEST_INTERVAL_US
        )
        due: list[_EventSeries] = []
        for series in self._waiting:
            if len(due) >= allowed:
                break
            if series.due_us <= now:
                due.append(series)
        for series in due:
            del self._waiting[series]
            self._in_flight[series] = requests.send(series.build_request()), series.count
            self._spent_until_us += REQUEST_INTERVAL_US

    def _record_result_or_retry(
        self, series: _EventSeries, count: int, answer: ServerAnswer, now: int
    ) -> None:
        if answer.ok:
            series.told, series.failures, self._problem = count, 0, None
            series.due_us = now + SERIES_INTERVAL_US if count > 1 else now
        elif answer.code == HTTPStatus.CONFLICT and not series.told:  # an earlier answer was lost
            series.told = 1
        elif answer.code == HTTPStatus.NOT_FOUND and series.told:  # the server retains Events for an hour
            series.told = 0
        elif _is_transient_failure(answer) and series.failures + 1 < MAX_TRIES:
            series.due_us = now + backoff_us_after_failures(series.failures)
            series.failures += 1
        else:
            self.dropped += 1
            if self._problem != answer.code:
                self._problem = answer.code
                log.warning("cannot write Events: %s", answer.message)
            return
        if series.count > series.told:
            self._waiting[series] = None

    def _build_event(self, pod: Pod, what: EventType, note: str, now: int, by: str) -> dict[str, Any]:
        self._named_us = max(self._named_us + 1, now)
        name = f"{pod.name[:230].rstrip('.-')}.{self._named_us * 1000:x}"
        regarding = {"apiVersion": "v1", "kind": "Pod", "namespace": pod.namespace, "name": pod.name}
        return {
            "apiVersion": "events.k8s.io/v1",
            "kind": "Event",
            "metadata": {"name": name, "namespace": pod.namespace},
            "eventTime": rfc3339_micro(now),
            "reportingController": by,
            "reportingInstance": f"{by}-{self._instance}"[:128],
            "regarding": regarding | {"uid": pod.uid},
            "note": note,
            **what._asdict(),
        }


def _is_transient_failure(answer: ServerAnswer) -> bool:
    return answer.code in (0, HTTPStatus.TOO_MANY_REQUESTS) or answer.code >= HTTPStatus.INTERNAL_SERVER_ERROR
