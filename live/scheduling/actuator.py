"""What acts on a real cluster, and what it gets to see of the loop that records and decides."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from ganger.domain.log.events import Event, Payload
from ganger.worker.cluster import Cluster

if TYPE_CHECKING:
    from ganger.live.scheduling.requests import Requests


@dataclass(frozen=True, slots=True)
class TurnContext:
    """One turn of an actuator. All that the State of `cluster` has is committed."""

    cluster: Cluster
    now: int
    """In microseconds."""
    events: Sequence[Event]
    """What was committed since the last turn of this actuator began, its own facts included."""
    is_first: bool
    """After a start or a takeover, `events` do not tell what is left to do. The State does."""
    version_of: Callable[[str, str], str]
    """The newest resourceVersion of an object, by kind (`Pod`) and key; empty if it is gone."""
    requests: Requests


class Actuator(Protocol):
    """Carries out a part of what the log has decided.

    It gets turns only while this replica leads, the store is there, and Nodes and Pods are current. Turns
    come many times a second, so one without work must be cheap.
    """

    def turn(self, turn_context: TurnContext) -> Sequence[Payload]:
        """Send requests and read answers, without waiting. Returns the facts to commit, as one batch."""

    def close(self) -> None:
        """No turn follows."""
