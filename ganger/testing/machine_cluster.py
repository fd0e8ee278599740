"""The cluster of a ClusterMachine: a stored cluster that is changed and asked as a MemoryCluster is."""

from collections.abc import Iterable, Sequence
from contextlib import AbstractContextManager, nullcontext
from datetime import timedelta
from functools import cached_property
from pathlib import Path
from typing import Any, Self, overload

from ganger.domain.events import Event
from ganger.domain.kube.kinds import Kind, kind_named
from ganger.library.arguments import StrPath
from ganger.library.cluster_questions import ClusterQuestions
from ganger.testing.arguments import Manifests, as_flat_list, to_microseconds, with_namespace
from ganger.testing.log_files import export_test_log
from ganger.testing.manifests import Manifest
from ganger.worker.batch import RequestOutcome
from ganger.worker.clocks import VirtualClock
from ganger.worker.cluster import Cluster
from ganger.worker.cycle_worker import Worker


class MachineCluster(Cluster, ClusterQuestions):
    """A cluster in a store, in virtual time, with the worker that schedules it."""

    @cached_property
    def worker(self) -> Worker:
        return Worker(self)

    @property
    def events(self) -> list[Event]:
        """Read the events of the log, oldest first."""
        return self.read_all_events()

    @property
    def now(self) -> int:
        """Return the cluster's time, in microseconds since 1970."""
        return self.clock.now()

    def apply(self, manifests: Manifests, **options: Any) -> list[RequestOutcome]:
        """Create or update objects as `MemoryCluster.apply` does. `options` are those of any Cluster."""
        return super().apply(as_flat_list(manifests), **options)

    def stored(self, kind: str, key: str) -> Manifest | None:
        """Return the object's manifest; None if it does not exist."""
        manifest = self.new_batch().get(kind, with_namespace(kind, key))
        return None if manifest is None else dict(manifest)

    @overload
    def delete(self, kind: str, key: str, *, grace: int | None = None) -> RequestOutcome: ...

    @overload
    def delete(
        self,
        targets: Sequence[tuple[Kind, str]],
        *,
        grace: int | None = None,
        actor: str = ...,
        dry_run: bool = False,
    ) -> list[RequestOutcome]: ...

    def delete(self, *arguments: Any, **options: Any) -> RequestOutcome | list[RequestOutcome]:
        """Delete an object as `MemoryCluster.delete` does, or several `targets` as any Cluster does."""
        kind = arguments[0] if arguments else options.get("kind")
        if isinstance(kind, str):
            return self._delete_object(*arguments, **options)
        return super().delete(*arguments, **options)

    def _delete_object(self, kind: str, key: str, *, grace: int | None = None) -> RequestOutcome:
        (outcome,) = super().delete([(kind_named(kind), with_namespace(kind, key))], grace=grace)
        return outcome

    def wait(self, seconds: float | timedelta) -> Self:
        """Let time pass, and make no decision."""
        self.clock.advance_to(self.now + to_microseconds(seconds))
        return self

    def settle(self) -> Self:
        """Let time pass until nothing more would happen. Raises Livelock if the steps do not end."""
        assert isinstance(self.clock, VirtualClock), "a machine runs in virtual time"
        self.worker.settle(self.clock)
        return self

    def run(self, seconds: float | timedelta) -> Self:
        """Let the scheduler, the kubelet and the controllers work until `seconds` have passed."""
        assert isinstance(self.clock, VirtualClock), "a machine runs in virtual time"
        self.worker.advance(self.clock, self.now + to_microseconds(seconds))
        return self

    def export(self, path: StrPath) -> Path:
        """Write the log for `ganger.open` and the commands, and return its path. `.zst` compresses it."""
        return export_test_log(self.log, path)

    def _open_for_question(self) -> AbstractContextManager[Cluster]:
        """Open the log again, so that a question fills no cache of the State that is being tested."""
        return nullcontext(Cluster.open(self.log.store, self.log.stream, clock=VirtualClock(self.now)))

    def _keep_notes(self, notes: Iterable[str]) -> None:
        self.notes = list(notes)
