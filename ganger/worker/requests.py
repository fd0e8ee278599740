"""Requests of many callers to one cluster: admitted one after the other, committed together."""

import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, Future
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

from ganger.domain.state.state import State
from ganger.store.errors import StoreLocked, StoreUnavailable
from ganger.store.patience import SLACK_S, Patience, limited_patience
from ganger.worker.batch import Batch, Request, RequestOutcome
from ganger.worker.cluster import Cluster
from ganger.worker.object_views import as_api_object, pdb_statuses_of, visible_record_of

MAX_PER_TRANSACTION: Final = 256
"""The most requests in one transaction, so that the first caller does not wait too long."""


@dataclass(frozen=True)
class RequestReply:
    """The result of a request. `shown` is the object as Kubernetes shows it, None if it is deleted."""

    outcome: RequestOutcome
    shown: dict[str, Any] | None


@dataclass(frozen=True)
class _PendingRequest:
    request: Request[RequestOutcome]
    about: str | None
    answer: Future[RequestReply]
    arrival_s: float


class RequestBatcher:
    """Accepts requests to `cluster` from any thread. `close` waits until all are answered.

    While one transaction is committed, the next requests are collected. A caller gets its answer after the
    commit. The executor is shared by many clusters, which take turns by transaction. The time
    that a request may wait for a locked store counts from its arrival, or from the cluster's last write.
    """

    def __init__(self, cluster: Cluster, threads: Executor) -> None:
        self.cluster = cluster
        self._threads = threads
        self._waiting: deque[_PendingRequest] = deque()
        self._changed = threading.Condition()
        self._busy = False
        self._closed = False

    def submit(
        self,
        admit: Callable[[Batch], RequestOutcome],
        *,
        about: str | None = None,
        dry_run: bool = False,
        user: str | None = None,
        arrival_s: float | None = None,
    ) -> Future[RequestReply]:
        """Queue a request, whose callback `admit` writes its changes, and return a Future for the reply.

        `about` names the object. Two requests for one object never share a transaction, since the second must
        see the version that the first created. `arrival_s` is for a request that has waited elsewhere.
        """
        pending = _PendingRequest(
            Request(admit, dry_run, user=user), about, Future(), arrival_s or time.monotonic()
        )
        with self._changed:
            if self._closed:
                raise StoreUnavailable("the server is shutting down: try again later")
            self._waiting.append(pending)
            if not self._busy:
                self._busy = True
                self._threads.submit(self._process_next_transaction)
        return pending.answer

    def close(self) -> None:
        """Accept no more requests, and return when all accepted ones are answered."""
        with self._changed:
            self._closed = True
            self._changed.wait_for(lambda: not self._busy)

    def _process_next_transaction(self) -> None:
        """Answer the oldest requests, then plan the next transaction if there are more."""
        self._execute_and_answer(self._take_next_requests())
        with self._changed:
            if self._waiting:
                self._threads.submit(self._process_next_transaction)
            else:
                self._busy = False
                self._changed.notify_all()

    def _take_next_requests(self) -> list[_PendingRequest]:
        group: list[_PendingRequest] = []
        named: set[str] = set()
        with self._changed:
            while self._waiting and len(group) < MAX_PER_TRANSACTION and self._waiting[0].about not in named:
                pending = self._waiting.popleft()
                group.append(pending)
                if pending.about is not None:
                    named.add(pending.about)
        return group

    def _execute_and_answer(self, group: list[_PendingRequest]) -> None:
        try:
            with self._write_turn(group[0]):
                results = self.cluster.execute_requests([pending.request for pending in group])
                state = self.cluster.state
                answers = [self._build_reply(state, *pair) for pair in zip(group, results, strict=True)]
        except Exception as error:  # noqa: BLE001 — raised in every caller's thread
            if isinstance(error, StoreLocked | StoreUnavailable):
                group += self._take_overdue_requests()
            for pending in group:
                if pending.answer.set_running_or_notify_cancel():
                    pending.answer.set_exception(error)
            return
        for pending, answer in zip(group, answers, strict=True):
            if not pending.answer.set_running_or_notify_cancel():
                continue  # the caller no longer waits; its request was carried out
            if isinstance(answer, Exception):
                pending.answer.set_exception(answer)
            else:
                pending.answer.set_result(answer)

    @contextmanager
    def _write_turn(self, oldest: _PendingRequest) -> Iterator[None]:
        """Wait for the cluster's worker. Raises StoreLocked if it still waits for the store in the end."""
        cluster = self.cluster

        def seconds_left() -> float:
            in_store_s = max(time.monotonic() - cluster.committer.began_s, 0)
            return max(self._seconds_left(oldest), 2 * SLACK_S - in_store_s)

        if not cluster.lock.acquire(seconds_left):
            raise StoreLocked(f"the store {cluster.log.store.where} is locked, or does not answer: try again")
        try:
            with limited_patience(since=max(oldest.arrival_s, cluster.committer.committed_s)):
                yield
        finally:
            cluster.lock.release()

    def _seconds_left(self, pending: _PendingRequest) -> float:
        timeout_s = self.cluster.log.store.backend.lock_timeout_s
        return Patience(pending.arrival_s).seconds_left(timeout_s, self.cluster.committer.committed_s)

    def _take_overdue_requests(self) -> list[_PendingRequest]:
        overdue = []
        with self._changed:
            while self._waiting and self._seconds_left(self._waiting[0]) <= SLACK_S:
                overdue.append(self._waiting.popleft())
        return overdue

    def _build_reply(
        self, state: State, pending: _PendingRequest, result: RequestOutcome | Exception
    ) -> RequestReply | Exception:
        """Build the reply to one request. An error is returned, not raised, to spare other requests."""
        if isinstance(result, Exception):
            return result
        try:
            return RequestReply(result, self._render_object(state, pending, result))
        except Exception as error:  # noqa: BLE001 — raised in the caller's thread
            return error

    def _render_object(
        self, state: State, pending: _PendingRequest, outcome: RequestOutcome
    ) -> dict[str, Any] | None:
        is_dry_run = pending.request.dry_run
        if outcome.object is None or (is_dry_run and outcome.change == "created"):
            return outcome.object
        cluster, kind, key = self.cluster, outcome.kind.name, outcome.key
        now = cluster.clock.now()
        if outcome.change == "terminating" and not is_dry_run:
            return cluster.get_object(outcome.kind, key, state, now)
        record = visible_record_of(state, kind, key)
        if record is None:
            return outcome.object if is_dry_run else None
        count = pdb_statuses_of(state, kind, [key]).get(key)
        shown = as_api_object(cluster.record_as_of(record, state, now), outcome.object, count)
        return _with_computed_status(outcome.object, shown) if is_dry_run else shown


def _with_computed_status(admitted: dict[str, Any], shown: dict[str, Any]) -> dict[str, Any]:
    """Return the result of a dry run. The State does not have its changes, so it supplies only the status."""
    if "status" not in shown:
        return admitted
    written = admitted.get("status") or {}
    changeable = {name: written[name] for name in ("phase", "startTime") if name in written}
    return {**admitted, "status": shown["status"] | changeable}
