"""The cluster's own kinds for groups of the log, which stores a Workload of Kueue as a PodGroup.

The log is asked, and not a State, since a history also names groups that are gone.
"""

from collections.abc import Callable
from typing import NamedTuple

import msgspec

from ganger.domain.events import PodGroupAdded
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import always_visible
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.store.log_reader import LogReader
from ganger.worker.cluster_view import ClusterView
lazy from ganger.interpreting.workloads.gang_systems.registry import adapter_for_system
lazy from ganger.interpreting.workloads.jobs.owners import owning_job_of


class _Origin(NamedTuple):
    kind: str
    job: str | None


class GroupOrigins:
    """Looks up the real kind (such as Kueue's Workload) and owning job of groups stored as PodGroups.

    It caches, so create a new one for each query. It tells nothing about a group that the reader may not see.
    """

    def __init__(self, cluster: ClusterView, sees: Callable[[str], bool] = always_visible) -> None:
        self._sees = sees
        self._cluster = cluster
        self._origins: dict[str, _Origin] = {}

    def kind_of(self, subject: str) -> str:
        """Return an object's real kind, such as `Workload` for a PodGroup that represents one."""
        return self._cached_origin(subject).kind

    def job_of(self, subject: str) -> str:
        """Return the job that owns a gang of another system, such as Kueue; else `subject` unchanged."""
        return self._cached_origin(subject).job or subject

    def real_subject(self, subject: str) -> str:
        """Return `subject` with its real kind, such as `Workload/ml/job-train-5f2c1`."""
        return f"{self.kind_of(subject)}/{subject.partition('/')[2]}"

    def _cached_origin(self, subject: str) -> _Origin:
        as_logged = _Origin(subject.partition("/")[0], None)
        if (
            as_logged.kind != POD_GROUP.name
            or self._cluster.state.observed is None
            or not self._sees(subject)
        ):
            return as_logged
        if subject not in self._origins:
            self._origins[subject] = _read_origin(self._cluster.log, subject) or as_logged
        return self._origins[subject]


def _read_origin(log: LogReader, subject: str) -> _Origin | None:
    events = log.history(subject)
    stored = next((each for each in events if each.type == PodGroupAdded.__name__), None)
    if stored is None:
        return None
    added = EVENT_READER.decode_event(stored.type, stored.line).payload
    assert isinstance(added, PodGroupAdded)
    metadata = msgspec.json.decode(added.object)["metadata"]
    adapter = adapter_for_system((metadata.get("annotations") or {}).get(SYSTEM_ANNOTATION, ""))
    return _Origin(min(adapter.kinds)[1], owning_job_of(metadata)) if adapter and adapter.kinds else None
