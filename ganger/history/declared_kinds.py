"""The kinds of job that a log had declared at each position, so that its past does not change."""

from bisect import bisect_right
from functools import cached_property

from ganger.domain.log.events import ObjectGone, ObjectObserved
from ganger.domain.log.upcasters import EVENT_READER
from ganger.domain.workloads.jobs.job_kind import JOB_KIND
from ganger.domain.workloads.jobs.reader import JobReader
from ganger.domain.workloads.jobs.registry import READER_OF, ReadersByKind, parse_declared_readers
from ganger.store.log import PAGE
from ganger.worker.cluster import Cluster


class DeclaredKinds:
    """Looks up the reader of a kind. Without a `cluster`, only the built-in kinds have one."""

    def __init__(self, cluster: Cluster | None) -> None:
        self._cluster = cluster

    def reader_at(self, position: int, kind: str) -> JobReader | None:
        """Return the reader that was declared for `kind` at `position`; None if the kind was no job."""
        if kind in READER_OF:
            return READER_OF[kind]
        count = bisect_right(self._changes, position, key=lambda each: each[0])
        return self._changes[count - 1][1].get(kind) if count else None

    @cached_property
    def _changes(self) -> list[tuple[int, ReadersByKind]]:
        """The readers after each event of a JobKind, with its position."""
        if self._cluster is None:
            return []
        log, name = self._cluster.log, JOB_KIND.kind.name
        subjects = [f"{name}/{key}" for key in log.search_object_keys(name, "", page=PAGE)]
        events = {stored for _, stored in log.events_with_their_subject(subjects, until=log.head().position)}
        changes, bodies = [], dict[str, bytes]()
        for stored in sorted(events):
            seen = EVENT_READER.decode_event(stored.type, stored.line).payload
            if isinstance(seen, ObjectObserved):
                bodies[seen.key] = bytes(seen.object)
            elif isinstance(seen, ObjectGone):
                bodies.pop(seen.key, None)
            changes.append((stored.position, parse_declared_readers(*bodies.values())))
        return changes
