"""What each reader of a cluster returns: observations with their keys and times, and their counts."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

import msgspec

from ganger.domain.errors import BadRequest, GangerError
from ganger.domain.events import KindListed
from ganger.domain.events.observed_events import FULL_SCOPE, ReadScope
from ganger.domain.kube.times import parse_rfc3339
from ganger.interpreting.observing.observer import Observation
from ganger.interpreting.workloads.jobs.job_kind import JobKind
from ganger.interpreting.workloads.needed_kinds import is_needed_kind
from ganger.interpreting.workloads.read_kinds.autoscaler_status import is_status_subject
from ganger.interpreting.workloads.user_job_kinds import (
    is_job_kind_manifest,
    parse_job_kinds,
)
from ganger.sources.autoscaler_namespace import NAMESPACE_VARIABLE, autoscaler_namespace
from ganger.sources.reading.listed_objects import ListedObject

_PROGRESS_EVERY: Final = 1000


class BadSource(GangerError):
    """A file has nothing about a cluster, or cannot be read."""


@dataclass
class ReadTally:
    """Counts the distinct objects that were read or skipped, by kind.

    `notes` collects warnings about the input. `on_count` is a progress callback that gets the number of
    objects. `declarations` are the custom job kinds that the user or the files declare; these kinds are read,
    too.
    """

    read: Counter[str] = field(default_factory=Counter)
    skipped: Counter[str] = field(default_factory=Counter)
    notes: list[str] = field(default_factory=list)
    on_count: Callable[[int], None] = lambda _: None
    declarations: Sequence[JobKind] = ()
    status_namespace: str = field(default_factory=autoscaler_namespace)
    _seen: set[tuple[str, str]] = field(default_factory=set)

    def count_and_check_needed(
        self, api_group: str, kind: str, name: str, *, is_chosen: bool = False
    ) -> bool:
        """Count an object as read or skipped; return True if ganger needs it, or `is_chosen` is set."""
        wanted = is_chosen or is_needed_kind(api_group, kind) or self.is_kind_declared(api_group, kind)
        if not wanted and not api_group and is_status_subject(f"{kind}/{name}"):
            namespace = name.partition("/")[0]
            wanted = namespace == self.status_namespace
            if namespace and not wanted and (kind, name) not in self._seen:
                advice = f"if Cluster Autoscaler writes it, set {NAMESPACE_VARIABLE}={namespace}"
                self.notes.append(f"ConfigMap {name} was skipped; {advice}")
        if (kind, name) not in self._seen:
            self._seen.add((kind, name))
            (self.read if wanted else self.skipped)[kind] += 1
            if len(self._seen) % _PROGRESS_EVERY == 0:
                self.on_count(len(self._seen))
        return wanted

    def add_if_job_kind_declaration(self, listed: ListedObject) -> bool:
        """Register the object if it declares a custom job kind; return True if so. Raises BadRequest."""
        if found := is_job_kind_manifest(listed.heading):
            in_file = parse_job_kinds([(msgspec.json.decode(listed.text), listed.place)])
            self.declarations = (*in_file, *self.declarations)  # the later one counts, which is the user's
        return found

    def is_kind_declared(self, api_group: str, kind: str) -> bool:
        return any(
            each.spec.kind == kind and each.declared_kind.group == api_group for each in self.declarations
        )


class TimedObservation(msgspec.Struct, frozen=True, gc=False):
    """An observation, its time in microseconds, and its place in its file.

    Only objects from a saved list have a `key` (namespace/name), a `version` (resourceVersion, or 0)
    and the name of their `file`.
    """

    at: int
    seen: Observation
    place: str
    key: str = ""
    version: int = 0
    file: str = ""

    @property
    def origin(self) -> str:
        """The name of its file, or else its place in a running cluster."""
        return self.file or self.place


@dataclass(frozen=True)
class ObservationSource:
    """The observed objects of a file or a cluster, in order, to be read once.

    `if_empty` is the error message to show if all sources are empty.
    """

    kind: str
    moments: Iterator[TimedObservation]
    lacks: Sequence[str] = ()
    cluster: str = ""
    listed: Sequence[KindListed] = ()
    minor: int = 0
    """The minor version that an API server has named."""
    if_empty: str = "the cluster has no Node, Pod or PodGroup"
    scope: ReadScope = FULL_SCOPE
    active_pods: Mapping[str, int] = field(default_factory=dict)
    """The `status.active` of each Job, by key, in files that the user has saved."""


def group_kind_and_key(body: dict[str, Any], place: str) -> tuple[str, str, str]:
    kind, metadata = body.get("kind"), body.get("metadata")
    if not isinstance(kind, str) or not kind:
        raise BadRequest(f"{place}: kind: Required value: every object must have a kind")
    if not isinstance(metadata, dict) or not isinstance(metadata.get("name"), str):
        raise BadSource(f"{place}: metadata.name: Required value: every object must have a name")
    api_group = str(body.get("apiVersion") or "").rpartition("/")[0]
    return api_group, kind, f"{metadata.get('namespace') or ''}/{metadata['name']}"


def timestamps_in(body: Any, *more: str | None) -> list[str]:
    """Return the timestamp strings of an object and of its conditions."""
    metadata, status = body.get("metadata") or {}, body.get("status") or {}
    texts = [*more, metadata.get("creationTimestamp"), body.get("eventTime"), body.get("lastTimestamp")]
    conditions = status.get("conditions") if isinstance(status, dict) else None
    for condition in conditions if isinstance(conditions, list) else ():
        if isinstance(condition, dict):
            texts += [condition.get("lastTransitionTime"), condition.get("lastHeartbeatTime")]
    return [text for text in texts if isinstance(text, str)]


def newest_time(times: Iterable[str]) -> int:
    """The newest of `times` in microseconds; 0 if there is none."""
    newest = 0
    for text in times:
        with suppress(ValueError):  # the observer reports what is wrong with the object
            newest = max(newest, parse_rfc3339(text))
    return newest
