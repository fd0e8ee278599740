"""The cluster's own kinds for groups of the log, which stores a Workload of Kueue as a PodGroup.

The log is asked, and not a State, since a history also names groups that are gone.
"""

import re
from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec

from ganger.domain.events import PodGroupAdded
from ganger.domain.events.upcasters import EVENT_READER
from ganger.domain.kube.kinds import POD_GROUP
from ganger.domain.kube.phrase import Ref, always_visible
from ganger.domain.state.stored_manifests import SYSTEM_ANNOTATION
from ganger.worker.cluster_view import ClusterView
lazy from ganger.interpreting.workloads.gang_systems.registry import adapter_for_system
lazy from ganger.interpreting.workloads.jobs.owners import owning_job_of

_GROUP_IN_TEXT: Final = re.compile(
    rf"\b{POD_GROUP.name}(?=[ /](?:(?P<namespace>[a-z0-9-]+)/)?(?P<name>[a-z0-9](?:[a-z0-9.-]*[a-z0-9])?))"
)


class _Origin(NamedTuple):
    kind: str
    job: str | None


class GroupOrigins:
    """Looks up the real kind (such as Kueue's Workload) and owning job of groups stored as PodGroups.

    It caches, so create a new one for each query.
    """

    def __init__(self, cluster: ClusterView) -> None:
        self._log = cluster.log if cluster.state.observed is not None else None
        self._origins: dict[str, _Origin] = {}

    def kind_of(self, subject: str) -> str:
        """Return an object's real kind, such as `Workload` for a PodGroup that represents one."""
        return self._cached_origin(subject).kind

    def job_of(self, subject: str) -> str:
        """Return the job that owns a gang of another system, such as Kueue; else `subject` unchanged."""
        return self._cached_origin(subject).job or subject

    def replace_kinds_in(
        self, text: str, namespace: str, sees: Callable[[str], bool] = always_visible
    ) -> str:
        """Replace `PodGroup` in `text` by each visible group's original kind, such as `Workload`."""

        def original_kind(found: re.Match[str]) -> str:
            subject = Ref(POD_GROUP.name, found["namespace"] or namespace, found["name"]).subject
            return self.kind_of(subject) if sees(subject) else found[0]

        return text if self._log is None else _GROUP_IN_TEXT.sub(original_kind, text)

    def _cached_origin(self, subject: str) -> _Origin:
        if subject not in self._origins:
            self._origins[subject] = self._read_origin_from_log(subject) or _Origin(
                subject.partition("/")[0], None
            )
        return self._origins[subject]

    def _read_origin_from_log(self, subject: str) -> _Origin | None:
        if self._log is None or Ref.parse(subject).kind != POD_GROUP.name:
            return None
        events = self._log.history(subject)
        stored = next((each for each in events if each.type == PodGroupAdded.__name__), None)
        if stored is None:
            return None
        added = EVENT_READER.decode_event(stored.type, stored.line).payload
        assert isinstance(added, PodGroupAdded)
        metadata = msgspec.json.decode(added.object)["metadata"]
        adapter = adapter_for_system((metadata.get("annotations") or {}).get(SYSTEM_ANNOTATION, ""))
        return _Origin(min(adapter.kinds)[1], owning_job_of(metadata)) if adapter and adapter.kinds else None
