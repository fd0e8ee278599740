"""Admission before the cluster's lock, so that a large object does not make all writers wait.

Admission is a pure function of the manifest and of a few reads, such as the PriorityClasses and the stored
object. So it runs first with the lock only for each read, and the reads are noted. In the transaction, only
these reads are repeated. If they give the same, so would admission, and its result or refusal holds.
Otherwise it runs again, unless the request was invalid: that was true while the client waited.
"""

from collections.abc import Callable, Mapping
from typing import Any

from ganger.domain.errors import BadRequest, Invalid, Refused, drop_tracebacks
from ganger.domain.kube.version_rules import ClusterVersion
from ganger.domain.objects import PriorityClassFacts
from ganger.worker.batch import ObjectRead, RequestView
from ganger.worker.cluster_view import ClusterView


class PreparedAdmission[Result]:
    """Runs `admit` on `cluster` at once. A later call gives that result, or runs it again on a newer view."""

    def __init__(self, admit: Callable[[RequestView], Result], cluster: ClusterView) -> None:
        cluster.refresh()
        self._admit = admit
        self._reads = _NotedReads(cluster)
        self._result: Result | Refused
        try:
            self._result = admit(self._reads)
        except Refused as refusal:
            drop_tracebacks(refusal)  # its frames hold the decoded object
            self._result = refusal

    def __call__(self, view: RequestView) -> Result:
        is_invalid = isinstance(self._result, BadRequest | Invalid)
        if not is_invalid and not self._reads.are_same_in(view):
            return self._admit(view)
        if isinstance(self._result, Refused):
            raise self._result
        return self._result


class _NotedReads:
    """A RequestView that makes each read under the cluster's `lock`, and notes it with its answer."""

    def __init__(self, cluster: ClusterView) -> None:
        self._cluster = cluster
        self._noted: list[tuple[Callable[[RequestView], object], object]] = []

    def are_same_in(self, view: RequestView) -> bool:
        return all(read(view) == seen for read, seen in self._noted)

    def get(self, kind: str, key: str) -> Mapping[str, Any] | None:
        return self._note(lambda view: view.get(kind, key))

    def read(self, kind: str, key: str) -> ObjectRead | None:
        return self._note(lambda view: view.read(kind, key))

    def keys_of(self, kind: str) -> list[str]:
        return self._note(lambda view: list(view.keys_of(kind)))

    def kubernetes_version(self) -> ClusterVersion:
        return self._note(lambda view: view.kubernetes_version())

    def resource_version(self, kind: str, key: str) -> str | None:
        return self._note(lambda view: view.resource_version(kind, key))

    def priority_classes(self) -> Mapping[str, PriorityClassFacts]:
        return self._note(lambda view: view.priority_classes())

    def has_active_pods(self, group: str) -> bool:
        return self._note(lambda view: view.has_active_pods(group))

    def has_child_groups(self, composite: str) -> bool:
        return self._note(lambda view: view.has_child_groups(composite))

    def _note[Seen](self, read: Callable[[RequestView], Seen]) -> Seen:
        with self._cluster.lock:
            seen = read(self._cluster.new_batch())
        self._noted.append((read, seen))
        return seen
