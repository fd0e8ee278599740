"""Admits the requests of one transaction: before the log is locked, and again if it has grown meanwhile."""

from collections.abc import Iterator, Sequence

from ganger.domain.errors import Forbidden, GangerError, Refused, drop_tracebacks
from ganger.domain.events.envelope import USER
from ganger.domain.events.upcasters import encode_event_for_append
from ganger.store.append import require_storable_subjects
from ganger.store.errors import StoreError
from ganger.worker.atomic_commit import NewBatch
from ganger.worker.cluster_view import ClusterView
lazy from ganger.worker.batch import Batch, Request


class AdmittedRequests[Result]:
    """The batches of `requests` for the current State of `cluster`, and the result or error of each."""

    def __init__(self, cluster: ClusterView, requests: Sequence[Request[Result]], actor: str) -> None:
        self.results: list[Result | Exception] = []
        self._cluster = cluster
        self._requests = requests
        self._actor = actor
        self._batches: dict[int, NewBatch] = {}
        """By the index of the request."""
        self._faults: dict[int, GangerError] = {}
        self._admitted_at: int | None = None
        self._last = 0

    def has_changes(self) -> bool:
        self._admit_if_outdated()
        return bool(self._batches)

    def batches(self) -> Iterator[NewBatch]:
        self._admit_if_outdated()
        for index, batch in self._batches.items():
            self._last = index
            yield batch

    def refuse_last(self, fault: GangerError) -> None:
        """Answer the request whose batch was taken last with `fault`, and admit the others without it."""
        self._faults[self._last] = fault
        self._admitted_at = None

    def _admit_if_outdated(self) -> None:
        cluster = self._cluster
        if self._admitted_at == cluster.state.position:
            return
        if cluster.is_observed:
            raise Forbidden(
                f"{cluster.describe_observed_cluster()}, so it cannot be changed here: test a change with "
                "`ganger whatif`"
            )
        batch, self._batches = cluster.new_batch(), {}
        self.results = [
            self._faults.get(index) or self._admit(index, batch) for index in range(len(self._requests))
        ]
        self._admitted_at = cluster.state.position

    def _admit(self, index: int, batch: Batch) -> Result | Exception:
        """Admit one request. `batch` keeps its changes only if they are to be committed."""
        request, mark = self._requests[index], batch.savepoint()
        try:
            result = request.admit(batch)
            payloads = [] if request.dry_run else batch.payloads[mark.count :]
            # With the prefix, a user named "scheduler" is not taken for the scheduler.
            by = self._actor if request.user is None else f"{USER}:{request.user}"
            drafts = [encode_event_for_append(payload, actor=by) for payload in payloads]
            require_storable_subjects(drafts)
        except StoreError:  # no fault of this request, and the transaction may have ended
            raise
        except Exception as error:  # noqa: BLE001 — raised in the caller's thread
            if isinstance(error, Refused):  # its frames hold the decoded object
                drop_tracebacks(error)
            batch.roll_back_to(mark)
            return error
        if payloads:
            self._batches[index] = NewBatch(payloads, drafts, idempotency_key=request.idempotency_key)
        else:
            batch.roll_back_to(mark)
        return result
