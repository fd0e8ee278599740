"""The requests by which a scheduler acts on a cluster. They are sent on threads outside its loop.

The caller decides whether to retry, because a request without an answer may or may not have been carried out.
After a `Retry-After`, all requests in the same lane wait. Source: client-go, rest/with_retry.go.
"""

import math
import time
from collections import Counter, OrderedDict, deque
from collections.abc import Callable, Mapping
from concurrent.futures import Future, wait
from functools import partial
from http import HTTPStatus
from threading import Condition, Thread
from typing import Any, Final, Literal, NamedTuple, Protocol

import msgspec

from ganger.sources.api_server.client import retry_after_seconds
from ganger.sources.api_server.errors import ClusterError, describe_connection_error
from ganger.sources.api_server.link import ServerConnection, ServerLink, is_login_refused
from ganger.sources.http_client.transport import NoAnswer, NoRoute, read_body

CONNECTIONS: Final = 16
REQUEST_TIMEOUT_S: Final = 40
"""Longer than the 34 seconds after which an API server gives up a write by itself."""
MAX_RETRY_AFTER_S: Final = 600
"""A longer `Retry-After` is taken for a mistake of a gateway."""
JSON: Final = "application/json"
MERGE_PATCH: Final = "application/merge-patch+json"
STRATEGIC_PATCH: Final = "application/strategic-merge-patch+json"

_TRANSIENT: Final = (
    HTTPStatus.UNAUTHORIZED,
    HTTPStatus.REQUEST_TIMEOUT,
    HTTPStatus.CONFLICT,  # for a binding, this can be a time-out of etcd
    HTTPStatus.TOO_MANY_REQUESTS,
)


class WriteRequest(NamedTuple):
    """A request to the API server. `path` includes the query; a PATCH defaults to a strategic merge.

    Urgent requests are sent first. A lane is a named FIFO queue, and lanes are served round-robin.
    `patience_s` shortens the read timeout. `wakes_loop` is for an answer that is of use without the others of
    its lane.
    """

    method: Literal["GET", "POST", "PATCH", "DELETE"]
    path: str
    body: Any = None
    content_type: str | None = None
    urgent: bool = False
    lane: str = ""
    patience_s: float = math.inf
    wakes_loop: bool = False


class ServerAnswer(NamedTuple):
    """A response of the API server. `code` is 0 if none came; then `body` has the reason as `message`."""

    code: int
    body: Mapping[str, Any]

    @property
    def ok(self) -> bool:
        return HTTPStatus.OK <= self.code < HTTPStatus.MULTIPLE_CHOICES

    @property
    def is_permanent_refusal(self) -> bool:
        """Whether the request was certainly not carried out, and would fail again unchanged."""
        return (
            HTTPStatus.BAD_REQUEST <= self.code < HTTPStatus.INTERNAL_SERVER_ERROR
            and self.code not in _TRANSIENT
        )

    @property
    def message(self) -> str:
        """Return why the request has failed, in one line."""
        return " ".join(str(self.body.get("message") or f"status {self.code}").split())

    @property
    def resource_version(self) -> str | None:
        return (self.body.get("metadata") or {}).get("resourceVersion")


class RequestSender(Protocol):
    def send(self, request: WriteRequest) -> Future[ServerAnswer]:
        """Queue `request` without blocking. The future can be cancelled until the request is sent."""


def pod_api_path(key: str) -> str:
    namespace, _, name = key.partition("/")
    return f"/api/v1/namespaces/{namespace}/pods/{name}"


def no_response_placeholder(reason: str) -> ServerAnswer:
    return ServerAnswer(0, {"message": reason})


_Queued = tuple[WriteRequest, Future[ServerAnswer]]


class RequestPool:
    """Sends requests over `link`, on up to `connections` threads.

    These threads call `leads` before each request, to check leadership. They call `wake` after a failure, and
    when a lane has all its answers: a gang needs them all, and each turn of the loop looks at every Pod.
    """

    def __init__(
        self,
        link: ServerLink,
        *,
        leads: Callable[[], bool],
        wake: Callable[[], None],
        connections: int = CONNECTIONS,
    ) -> None:
        self._link, self._leads, self._wake = link, leads, wake
        self._connections = [ServerConnection(link) for _ in range(connections)]
        self._changed = Condition()
        self._urgent: OrderedDict[str, deque[_Queued]] = OrderedDict()
        self._others: OrderedDict[str, deque[_Queued]] = OrderedDict()
        self._paused_until_s: dict[str, float] = {}
        """By lane: when its `Retry-After` ends, by the monotonic clock."""
        self._is_closed = False
        self._unanswered: set[Future[ServerAnswer]] = set()
        self._unanswered_in_lane = Counter[str]()
        self._threads: list[Thread] = []

    def send(self, request: WriteRequest) -> Future[ServerAnswer]:
        future: Future[ServerAnswer] = Future()
        with self._changed:
            if self._is_closed:
                future.set_result(no_response_placeholder("the scheduler has stopped"))
                return future
            self._unanswered.add(future)
            self._unanswered_in_lane[request.lane] += 1
            future.add_done_callback(partial(self._note_end, request.lane))
            lanes = self._urgent if request.urgent else self._others
            lanes.setdefault(request.lane, deque()).append((request, future))
            if len(self._threads) < len(self._connections):
                connection = self._connections[len(self._threads)]
                self._threads.append(
                    Thread(target=self._run_sender_loop, args=[connection], name="send", daemon=True)
                )
                self._threads[-1].start()
            self._changed.notify()
        return future

    def drain(self, timeout_s: float) -> bool:
        """Drop the queued requests, and wait for the requests in flight. Returns whether all have ended."""
        with self._changed:
            for lanes in (self._urgent, self._others):
                while lanes:
                    _, future = _pop_request_round_robin(lanes, next(iter(lanes)))
                    if future.set_running_or_notify_cancel():
                        future.set_result(no_response_placeholder("the request was not sent"))
        return not wait(self._unanswered.copy(), timeout_s).not_done

    def close(self) -> None:
        """Send nothing more. Queued requests and requests in flight end without an answer."""
        with self._changed:
            self._is_closed = True
            self._changed.notify_all()
        for connection in self._connections:
            connection.transport.abort()
        for thread in self._threads:
            thread.join()

    def _run_sender_loop(self, connection: ServerConnection) -> None:
        while (queued := self._wait_for_next_request()) is not None:
            request, future = queued
            if not future.set_running_or_notify_cancel():
                continue
            try:
                future.set_result(self._send_with_auth_retry(connection, request))
            except Exception as error:  # noqa: BLE001 — raised in the loop, by `result`
                future.set_exception(error)
            has_failed = future.exception() is not None or not future.result().ok
            if has_failed or request.wakes_loop or request.lane not in self._unanswered_in_lane:
                self._wake()
        connection.transport.close()

    def _note_end(self, lane: str, future: Future[ServerAnswer]) -> None:
        with self._changed:
            self._unanswered.discard(future)
            self._unanswered_in_lane[lane] -= 1
            if not self._unanswered_in_lane[lane]:
                del self._unanswered_in_lane[lane]

    def _wait_for_next_request(self) -> _Queued | None:
        """Wait for the next request of a lane that is not paused; None when the pool is closed and empty."""
        with self._changed:
            while True:
                now = time.monotonic()
                paused = self._paused_until_s = {
                    name: until for name, until in self._paused_until_s.items() if until > now
                }
                for lanes in (self._urgent, self._others):
                    for name in lanes:
                        if name not in paused or self._is_closed:
                            return _pop_request_round_robin(lanes, name)
                if self._is_closed:
                    return None
                self._changed.wait(min(paused.values()) - now if paused else None)

    def _pause_lane_for_retry_after(self, lane: str, seconds: float) -> None:
        with self._changed:
            until = time.monotonic() + min(seconds, MAX_RETRY_AFTER_S)
            self._paused_until_s[lane] = max(until, self._paused_until_s.get(lane, 0))
            self._changed.notify_all()  # idle threads learn when to wake

    def _send_with_auth_retry(self, connection: ServerConnection, request: WriteRequest) -> ServerAnswer:
        try:
            answer = self._send_once(connection, request)
            is_refused = not answer.ok and is_login_refused(answer.code, answer.message.encode())
            if is_refused and connection.renew_login():
                answer = self._send_once(connection, request)
        except NoAnswer as error:
            return no_response_placeholder(f"the API server {describe_connection_error(error.cause)}")
        except NoRoute as error:
            return no_response_placeholder(f"the API server {error}")
        except ClusterError as error:
            return no_response_placeholder(str(error))
        return answer

    def _send_once(self, connection: ServerConnection, request: WriteRequest) -> ServerAnswer:
        kind = request.content_type or (STRATEGIC_PATCH if request.method == "PATCH" else JSON)
        headers = [("Accept", JSON), ("Content-Type", kind), *connection.prepare_request()]
        if self._is_closed or not self._leads():
            return no_response_placeholder("this replica does not lead")
        document = None if request.body is None else msgspec.json.encode(request.body)
        patience_s = min(request.patience_s, self._link.access.request_timeout_s or REQUEST_TIMEOUT_S)
        with connection.awaiting_answer():
            response = connection.transport.exchange(
                request.method, request.path, headers, document, patience_s=patience_s
            )
            if seconds := retry_after_seconds(response):
                self._pause_lane_for_retry_after(request.lane, seconds)
            self._link.report_warnings(response)
            body = read_body(response)
        try:
            return ServerAnswer(response.status, msgspec.json.decode(body, type=dict[str, Any]))
        except msgspec.DecodeError, UnicodeDecodeError:
            return ServerAnswer(response.status, {"message": body[:200].decode(errors="replace")})


def _pop_request_round_robin(lanes: OrderedDict[str, deque[_Queued]], name: str) -> _Queued:
    """Take the first request of the lane `name`, and move that lane behind the other lanes."""
    lane = lanes.pop(name)
    queued = lane.popleft()
    if lane:
        lanes[name] = lane
    return queued
