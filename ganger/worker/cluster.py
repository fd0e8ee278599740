"""One cluster, and the requests to it: each is admitted on the current State, and becomes one batch.

A Cluster reads its log as a FoldedLog (`folded_log.py`), appends as a CommittingLog (`atomic_commit.py`), and
shows its objects by ObjectViews (`object_views.py`).
"""

import re
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Self

from ganger.domain.errors import Forbidden, PositionConflict, Refused, drop_tracebacks
from ganger.domain.events.envelope import USER
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.domain.kube.kinds import Kind
from ganger.domain.state.state import State
from ganger.interpreting.admission.given_objects import ManifestOrModel
from ganger.store.append import EventBatch
from ganger.store.errors import DamageFound, StoreError
from ganger.store.log import EventLog
from ganger.worker.atomic_commit import AdmittedRequest, CannotFold, CommittingLog
from ganger.worker.clocks import Clock
from ganger.worker.folded_log import open_log
from ganger.worker.object_views import ObjectViews
lazy from ganger.store.damage import mark_damage_in, remember_damage
lazy from ganger.store.engine import Store
lazy from ganger.store.samples import TimelineSampleCache
lazy from ganger.store.snapshots import Snapshots
lazy from ganger.worker.batch import Batch, Request, RequestOutcome

CLUSTER_NAME = re.compile(r"[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?")
CLUSTER_NAME_RULE = "must be a lowercase RFC 1123 subdomain, such as 'team-a'"
"""The rule for cluster names, which are part of URL paths."""


def random_uid() -> str:
    return str(uuid.uuid4())


class Cluster(CommittingLog, ObjectViews):
    """The log of one cluster, its current State, and requests to it. Safe to use from several threads."""

    def __init__(
        self,
        log: EventLog,
        snapshots: Snapshots | None,
        *,
        clock: Clock,
        new_uid: Callable[[], str] = random_uid,
        samples: TimelineSampleCache | None = None,
        is_lazy: bool = False,
    ) -> None:
        super().__init__(log, snapshots, clock=clock, samples=samples, is_lazy=is_lazy)
        self._new_uid = new_uid

    @classmethod
    def open(
        cls,
        store: Store,
        name: str,
        *,
        clock: Clock,
        new_uid: Callable[[], str] = random_uid,
        verify: bool = False,
        for_the_past: bool = False,
        progress: Callable[[int], None] | None = None,
    ) -> Self:
        """Open the named cluster in a store, with its State at the end of its log.

        Raises DamageFound if an event that must be folded is damaged. With `for_the_past`, the State ends
        before that event instead, and `refresh` raises the damage. With `verify`, the whole log is checked
        first, and damage on which the present state does not rest becomes a note.
        """
        log, snapshots, samples = open_log(store, name)
        cluster = cls(log, snapshots, clock=clock, new_uid=new_uid, samples=samples, is_lazy=True)
        if verify and (mark := mark_damage_in(log)).is_damaged:
            if mark.harm:
                raise DamageFound(mark.describe(name), mark.first_position)
            cluster.notes.append(mark.describe(name))
        try:
            with remember_damage(log):
                cluster.load_state(progress)
        except DamageFound as damage:
            if not for_the_past or (damage.position or 0) <= log.position_before_start():
                raise
            cluster.end_state_before(damage)
        return cluster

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
        """Do as `commit_requests`, and return only the results."""
        return self.commit_requests(requests, actor=actor)[0]

    def commit_requests[Result](
        self, requests: Sequence[Request[Result]], *, actor: str = USER
    ) -> tuple[list[Result | Exception], State]:
        """Carry out independent requests. Each sees the ones before it, and is a batch of its own.

        All are committed in one transaction, so that many callers share one sync of the disk. If a request
        fails while it is admitted, encoded or folded, its result is the error, and the others are not
        affected. Returns the results and the State after them, which the caller may read while it has `lock`.
        Raises Forbidden for an observed cluster, and StoreError.
        """
        unfoldable: dict[int, Exception] = {}
        with self.lock:
            while True:
                self.refresh()
                try:
                    return self.write_in_turn(lambda: self._admit_and_commit(requests, actor, unfoldable))
                except PositionConflict:
                    continue
                except CannotFold as fault:
                    unfoldable[fault.request] = fault.error  # try again without this request

    def new_batch(self) -> Batch:
        """An empty batch on the current State."""
        return Batch(self.state, self.manifest_at, now=self.clock.now(), new_uid=self._new_uid)

    def _admit_and_commit[Result](
        self, requests: Sequence[Request[Result]], actor: str, unfoldable: Mapping[int, Exception]
    ) -> tuple[list[Result | Exception], State]:
        if self.is_observed:
            raise Forbidden(
                f"{self.describe_observed_cluster()}, so it cannot be changed here: test a change with "
                "`ganger whatif`"
            )
        results, admitted = self._admit_all(requests, actor, unfoldable)
        if not admitted:
            return results, self.state
        committed = self._fold_and_append_atomically(admitted)
        self._publish(committed)
        outcomes = [committed.refusals.get(index, result) for index, result in enumerate(results)]
        return outcomes, committed.state

    def _admit_all[Result](
        self, requests: Sequence[Request[Result]], actor: str, unfoldable: Mapping[int, Exception]
    ) -> tuple[list[Result | Exception], list[AdmittedRequest]]:
        """Admit `requests` in order. Returns the result or error of each, and the events to append."""
        batch = self.new_batch()
        results: list[Result | Exception] = []
        admitted: list[AdmittedRequest] = []
        at = self.clock.now()
        for index, request in enumerate(requests):
            if index in unfoldable:
                results.append(unfoldable[index])
                continue
            mark = batch.savepoint()
            try:
                result = request.admit(batch)
                payloads = [] if request.dry_run else batch.payloads[mark.count :]
                # With the prefix, a user named "scheduler" is not taken for the scheduler.
                by = actor if request.user is None else f"{USER}:{request.user}"
                drafts = [encode_event_for_append(payload, actor=by) for payload in payloads]
                appended = EventBatch(drafts=drafts, at=at, idempotency_key=request.idempotency_key)
            except StoreError:  # no fault of this request, and the transaction may have ended
                raise
            except Exception as error:  # noqa: BLE001 — raised in the caller's thread
                if isinstance(error, Refused):  # its frames hold the decoded object
                    drop_tracebacks(error)
                results.append(error)
                batch.roll_back_to(mark)
                continue
            results.append(result)
            if payloads:
                admitted.append(AdmittedRequest(index, payloads, appended))
            else:
                batch.roll_back_to(mark)
        return results, admitted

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
