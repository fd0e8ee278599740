"""What a worker needs of a cluster. `Cluster` has it with a log in a store, a run of `plan` without one."""

from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Protocol

from ganger.domain.log.events import Event, Payload
from ganger.domain.scheduling.decision import Decision
from ganger.domain.state.state import State
from ganger.store.fair_lock import FairLock
from ganger.worker.clocks import Clock

if TYPE_CHECKING:
    from ganger.worker.batch import Batch

Listener = Callable[[State, Sequence[Event]], None]


class Schedulable(Protocol):
    """A State that can be decided on and changed. `Cluster` documents each member."""

    clock: Clock
    lock: FairLock
    jumps: int

    @property
    def state(self) -> State: ...

    @property
    def is_observed(self) -> bool: ...

    def listen(self, listener: Listener) -> None: ...

    def unlisten(self, listener: Listener) -> None: ...

    def refresh(self) -> list[Event]: ...

    def new_batch(self) -> "Batch": ...

    def append(
        self, payloads: Sequence[Payload], *, actor: str, cause: int | None = None, epoch: int | None = None
    ) -> list[Event]: ...

    def commit(self, decision: Decision, *, epoch: int | None = None) -> list[Event]: ...

    def commit_run(self, decisions: Iterable[Decision], *, epoch: int | None = None) -> list[Event]: ...
