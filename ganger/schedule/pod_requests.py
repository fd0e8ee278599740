"""Requests about one Pod, one at a time, each with the resourceVersion that it is meant for.

The lease fences the log, not the API server, so a request can arrive long after its sender was replaced.
With uid and resourceVersion it can only succeed on the Pod as its sender knew it. Any change of the Pod
therefore causes the requests that are still in flight to fail.
"""

import logging
from collections.abc import Mapping
from concurrent.futures import Future
from http import HTTPStatus
from typing import Any, Final, Literal

from ganger.domain.events import BINDING_REFUSED, NodeRefused
from ganger.domain.kube.times import SECOND, rfc3339
from ganger.domain.objects import Pod
from ganger.schedule.actuator import TurnContext
from ganger.schedule.api_requests import ServerAnswer, WriteRequest, pod_api_path

INITIAL_BACKOFF_US: Final = SECOND // 10
MAX_BACKOFF_US: Final = 10 * SECOND
WATCH_TIMEOUT_US: Final = 30 * SECOND
"""If the watch does not show within this time what the server has answered, the Pod is read again."""
MAX_SERVER_ERRORS: Final = 3
"""This many count as a refusal, if they span `ERROR_SPAN_US`. An unreachable webhook causes them."""
CHECK: Final = "check the binding of"
BIND: Final = "bind"
ERROR_SPAN_US: Final = {CHECK: 5 * SECOND, BIND: 60 * SECOND}
"""A dry run fails soon, to free capacity for other gangs. A failed binding leaves a partial gang."""

log = logging.getLogger("ganger.scheduler")


def node_refused_event(pod: Pod, node: str, answer: ServerAnswer) -> NodeRefused:
    return NodeRefused(
        group=pod.group, message=answer.message, node=node, pod=pod.key, reason=BINDING_REFUSED, uid=pod.uid
    )


class PodRequests:
    """Sends API requests about one Pod, one at a time, and tracks what the responses show of it."""

    def __init__(self, turn_context: TurnContext, pod: Pod, lane: str) -> None:
        self.key, self.uid = pod.key, pod.uid
        self.version = turn_context.version_of("Pod", pod.key)
        """Empty if the Pod must be read first."""
        self.node: str | None = None
        """Its `spec.nodeName`, if an answer has had one."""
        self.is_leaving = False
        """Whether an answer has shown that it is gone or being deleted."""
        self.failures = 0
        self._server_errors: list[int] = []
        """When the server errors came, since the last dry run or binding that has passed."""
        self._lane = lane
        self._asked: tuple[str, Future[ServerAnswer]] | None = None
        self._not_before = 0

    @property
    def in_flight_purpose(self) -> str | None:
        """Return the purpose, such as `bind`, of the outstanding request; None if there is none."""
        return None if self._asked is None else self._asked[0]

    @property
    def has_unsent_request(self) -> bool:
        return self._asked is not None and not (self._asked[1].running() or self._asked[1].done())

    def may_send(self, now: int) -> bool:
        return self._asked is None and now >= self._not_before

    def send(
        self,
        turn_context: TurnContext,
        purpose: str,
        method: Literal["GET", "POST", "PATCH", "DELETE"],
        below: str = "",
        body: Any = None,
    ) -> None:
        """Send an API request about the Pod; `below` is a path suffix such as `/status`.

        `purpose` is a label that `pop_response` returns with the response.
        """
        request = WriteRequest(method, pod_api_path(self.key) + below, body, urgent=True, lane=self._lane)
        self._asked = purpose, turn_context.requests.send(request)

    def send_get_pod(self, turn_context: TurnContext) -> None:
        self.send(turn_context, "read", "GET")

    def send_binding(
        self, turn_context: TurnContext, node: str, annotations: Mapping[str, str], *, is_dry: bool
    ) -> None:
        """Send the Pod's Binding, or a dry run of it, which has no resourceVersion precondition."""
        metadata = {
            "name": self.key.partition("/")[2],
            "uid": self.uid,
            "resourceVersion": "" if is_dry else self.version,
            "annotations": annotations,
        }
        target = {"kind": "Node", "name": node}
        binding = {"apiVersion": "v1", "kind": "Binding", "metadata": metadata, "target": target}
        purpose, below = (CHECK, "/binding?dryRun=All") if is_dry else (BIND, "/binding")
        self.send(turn_context, purpose, "POST", below, binding)

    def send_condition_patch(
        self, turn_context: TurnContext, purpose: str, condition: Mapping[str, str]
    ) -> None:
        metadata = {"uid": self.uid, "resourceVersion": self.version}
        dated = {**condition, "lastTransitionTime": rfc3339(turn_context.now)}
        self.send(
            turn_context,
            purpose,
            "PATCH",
            "/status",
            {"metadata": metadata, "status": {"conditions": [dated]}},
        )

    def invalidate_in_flight(
        self, turn_context: TurnContext, purpose: str, condition: Mapping[str, str]
    ) -> None:
        """Patch a condition to change the Pod's resourceVersion, so that earlier requests fail."""
        # A patch that changes nothing preserves the resourceVersion. The Pod cannot have this message
        # already.
        message = f"{condition['message']} (at resourceVersion {self.version})"
        self.send_condition_patch(turn_context, purpose, {**condition, "message": message})

    def pop_response(self, now: int) -> tuple[str, ServerAnswer] | None:
        """The purpose and the answer of the last request, returned once. A failure starts a backoff."""
        if self._asked is None or not self._asked[1].done():
            return None
        (purpose, future), self._asked = self._asked, None
        answer = future.result()
        if purpose in ERROR_SPAN_US and answer.ok:
            self._server_errors.clear()
        elif purpose in ERROR_SPAN_US and answer.code == HTTPStatus.INTERNAL_SERVER_ERROR:
            self.count_server_error(now)
        if answer.ok and answer.body.get("kind") == "Pod":
            self._update_from_pod(answer)
        elif purpose == "read" and answer.code == HTTPStatus.NOT_FOUND:
            self.is_leaving = True
        elif not answer.ok or purpose == "read":
            self._start_backoff(purpose, answer, now)
        return purpose, answer

    def count_server_error(self, now: int) -> None:
        """Count a 500 for a binding or its dry run, or a 409 that no change of the Pod explains."""
        self._server_errors.append(now)

    def is_final_refusal(self, purpose: str, answer: ServerAnswer) -> bool:
        """Whether a failed binding or dry run should not be retried: it is refused, or the errors last."""
        times = self._server_errors
        has_lasted = len(times) >= MAX_SERVER_ERRORS and times[-1] - times[0] >= ERROR_SPAN_US[purpose]
        return answer.is_permanent_refusal or has_lasted

    def pause_until_watch_update(self, now: int) -> None:
        """Send nothing for `WATCH_TIMEOUT_US`, so that the watch can show the result."""
        self.version, self._not_before = "", now + WATCH_TIMEOUT_US

    def cancel_if_unsent(self) -> None:
        if self._asked is not None and self._asked[1].cancel():
            self._asked = None

    def _update_from_pod(self, answer: ServerAnswer) -> None:
        metadata = answer.body["metadata"]
        is_same = metadata.get("uid") == self.uid
        self.is_leaving = not is_same or bool(metadata.get("deletionTimestamp"))
        self.node = answer.body["spec"].get("nodeName") if is_same else None
        self.version = answer.resource_version or ""

    def _start_backoff(self, purpose: str, answer: ServerAnswer, now: int) -> None:
        # A patch with another uid is refused as invalid.
        if answer.code in (HTTPStatus.CONFLICT, HTTPStatus.NOT_FOUND, HTTPStatus.UNPROCESSABLE_ENTITY):
            self.version = ""
        if self.failures or answer.code != HTTPStatus.CONFLICT:
            self._not_before = now + min(INITIAL_BACKOFF_US << min(self.failures, 10), MAX_BACKOFF_US)
        self.failures += 1
        if self.failures == 5:
            log.warning("cannot %s Pod %s: %s; the scheduler keeps trying", purpose, self.key, answer.message)
