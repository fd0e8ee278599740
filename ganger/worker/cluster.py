"""A cluster that can be changed: by requests, by the scheduler's decisions, and by what a recorder observes.

Each method here describes a write, and leaves its transaction to `atomic_commit.py`.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any

from ganger.domain.errors import Expired, PositionConflict, Unfoldable
from ganger.domain.events import Event, Payload
from ganger.domain.events.envelope import NO_WRITERS, OBSERVER, SCHEDULER, USER, Writers
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.kube.kinds import Kind
from ganger.domain.scheduling.commit_check import is_still_valid
from ganger.interpreting.admission.given_objects import ManifestOrModel
from ganger.store.errors import CommitConflict, IdempotencyMismatch
from ganger.store.log import EventLog, ExtraWrite
from ganger.worker.admitted_requests import AdmittedRequests
from ganger.worker.atomic_commit import Committer, NewBatch, Write
from ganger.worker.cluster_view import ClusterView
from ganger.worker.folded_log import snapshot_interval
lazy from ganger.domain.scheduling.decision import Decision
lazy from ganger.store.branch import Branch
lazy from ganger.worker.batch import Batch, Request, RequestOutcome

CLUSTER_NAME = re.compile(r"[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?")
CLUSTER_NAME_RULE = "must be a lowercase RFC 1123 subdomain, such as 'team-a'"
"""The rule for cluster names, which are part of URL paths."""


class Cluster(ClusterView):
    """A ClusterView with the ways to append to its log. A write has `lock` until it is committed."""

    log: EventLog | Branch
    _log_class = EventLog
    _is_snapshot_due = False

    @cached_property
    def committer(self) -> Committer:
        return Committer(self, self._current)

    def apply(
        self,
        manifests: Sequence[ManifestOrModel],
        *,
        namespace: str | None = None,
        actor: str = USER,
        dry_run: bool = False,
        idempotency_key: str | None = None,
        delete: Sequence[tuple[Kind, str]] = (),
    ) -> list[RequestOutcome]:
        """Create or update objects by their whole manifests, and then `delete` others, as one batch.

        Raises a Refused, and appends nothing, if one of them is not admitted.
        """

        def admit(batch: Batch) -> list[RequestOutcome]:
            applied = [batch.apply(manifest, namespace=namespace) for manifest in manifests]
            return [*applied, *batch.delete_all(delete, grace=None)]

        return self._execute_one(admit, actor=actor, dry_run=dry_run, idempotency_key=idempotency_key)

    def configure(
        self, document: dict[str, Any], *, actor: str = USER, dry_run: bool = False
    ) -> RequestOutcome:
        """Configure the scheduler by a whole KubeSchedulerConfiguration. Raises Invalid, BadRequest."""
        return self._execute_one(lambda batch: batch.configure(document), actor=actor, dry_run=dry_run)

    def delete(
        self,
        targets: Sequence[tuple[Kind, str]],
        *,
        grace: int | None = None,
        actor: str = USER,
        dry_run: bool = False,
    ) -> list[RequestOutcome]:
        """Delete objects as one batch. Raises NotFound, and deletes nothing, if one does not exist."""
        return self._execute_one(
            lambda batch: batch.delete_all(targets, grace=grace),
            actor=actor,
            dry_run=dry_run,
        )

    def execute_requests[Result](
        self, requests: Sequence[Request[Result]], *, actor: str = USER
    ) -> list[Result | Exception]:
        """Carry out independent requests. Each sees the ones before it, and is a batch of its own.

        All are committed in one transaction, so that many callers share one sync of the disk. If a request
        fails while it is admitted, encoded or folded, its result is the error, and the others are not
        affected. Raises Forbidden for an observed cluster, and StoreError.
        """
        admitted = AdmittedRequests(self, requests, actor)
        with self.lock:
            self.refresh()
            while admitted.has_changes():  # a dry run or a refusal needs no lock on the log
                try:
                    self._write(Write(admitted.batches))
                    break
                except (Unfoldable, IdempotencyMismatch) as fault:
                    admitted.refuse_last(fault)
        return admitted.results

    def append(
        self,
        payloads: Sequence[Payload],
        *,
        actor: str,
        cause: int | None = None,
        epoch: int | None = None,
        idempotency_key: str | None = None,
    ) -> list[Event]:
        """Append `payloads`, which were made for the current State, as one batch.

        Raises PositionConflict if the log has moved on since the last refresh.
        """
        batch = _batch_of(payloads, actor, cause, epoch)._replace(idempotency_key=idempotency_key)
        position = self.state.position

        def require_no_newer_event(head: int) -> None:
            if head != position:
                raise PositionConflict(self.log.stream, expected=position, head=head)

        return self._write(Write(lambda: [batch], require_no_newer_event))

    def append_changes(
        self, act: Callable[[Batch], int | None], *, actor: str, epoch: int | None
    ) -> list[Event]:
        """Append what `act` writes into a batch while the log is locked. It returns their cause, if any."""

        def batches() -> Iterator[NewBatch]:
            batch = self.new_batch()
            cause = act(batch)
            yield _batch_of(batch.payloads, actor, cause, epoch)

        return self._write(Write(batches))

    def append_observed(
        self,
        payloads: Sequence[Payload],
        alongside: ExtraWrite | None = None,
        writers: Mapping[int, Writers] = NO_WRITERS,
        *,
        listing: bool = False,
    ) -> list[Event]:
        """Append what was observed in a real cluster as one batch, which may be empty.

        It stays true whatever others have appended. `writers` maps the index of a payload to those who wrote
        its fields. `listing=True` means that more objects of one LIST call follow, which defers snapshots.
        """
        drafts = [
            encode_event_for_append(payload, actor=OBSERVER, writers=writers.get(index))
            for index, payload in enumerate(payloads)
        ]
        return self._write(Write(lambda: [NewBatch(payloads, drafts)], alongside=alongside), listing=listing)

    def commit(
        self, decision: Decision, then: Iterable[Decision] = (), *, epoch: int | None = None
    ) -> list[Event]:
        """Append a decision, if it is still valid after the events that it did not see.

        The decisions in `then` share its transaction, as in `commit_run`. Raises CommitConflict if `decision`
        is outdated, and StaleEpoch if another worker has taken over.
        """
        following = [then]

        def require_valid(head: int) -> None:
            if head != decision.snapshot and not self._is_still_valid(decision):
                raise CommitConflict(self.log.stream, snapshot_position=decision.snapshot, head=head)

        def batches() -> Iterator[NewBatch]:
            yield _batch_of_decision(decision, epoch)
            # PostgreSQL ends a transaction that waits for a slow decision. So a second try makes none.
            for each in following.pop() if following else ():
                yield _batch_of_decision(each, epoch)

        return self._write(Write(batches, require_valid))

    def commit_run(self, decisions: Iterable[Decision], *, epoch: int | None = None) -> list[Event]:
        """Append decisions that are made while the log is locked, each on the result of the one before it."""
        return self._write(Write(lambda: (_batch_of_decision(each, epoch) for each in decisions)))

    def _write(self, write: Write, *, listing: bool = False) -> list[Event]:
        """Commit `write`, and return its events. Then save the samples, and a snapshot if one is due."""
        with self.lock:
            events = self.committer.commit(self.log, write)
            with self.saving_caches():
                self.past_totals.save_pending()
            if events:
                before, every = events[0].position - 1, snapshot_interval(self.state)
                self._is_snapshot_due |= before // every != self.position // every
            if self._is_snapshot_due and not listing:
                self._is_snapshot_due = False
                self.save_snapshot(self.state)
            return events

    def _is_still_valid(self, decision: Decision) -> bool:
        try:
            unseen = self.read_events(decision.snapshot)
            return all(is_still_valid(decision, event, self.state) for event in unseen)
        except Expired:  # some of them were pruned
            return False

    def _execute_one[Result](
        self,
        admit: Callable[[Batch], Result],
        *,
        actor: str,
        dry_run: bool,
        idempotency_key: str | None = None,
    ) -> Result:
        (result,) = self.execute_requests([Request(admit, dry_run, idempotency_key)], actor=actor)
        if isinstance(result, Exception):
            raise result
        return result


def _batch_of(payloads: Sequence[Payload], actor: str, cause: int | None, epoch: int | None) -> NewBatch:
    drafts = [encode_event_for_append(payload, actor=actor, cause=cause) for payload in payloads]
    return NewBatch(payloads, drafts, epoch)


def _batch_of_decision(decision: Decision, epoch: int | None) -> NewBatch:
    return _batch_of(decision.payloads, SCHEDULER, decision.cause, epoch)
