"""The interface of an actuator, which carries out logged decisions by requests to the API server."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Protocol

from ganger.domain.log.events import Event, Payload
from ganger.worker.cluster import Cluster

if TYPE_CHECKING:
    from ganger.schedule.requests import Requests


@dataclass(frozen=True, slots=True)
class TurnContext:
    """What an actuator is given for one turn. Every event in the State of `cluster` is already committed."""

    cluster: Cluster
    now: int
    """In microseconds."""
    events: Sequence[Event]
    """The events committed since this actuator's last turn began, including the facts that it returned."""
    is_first: bool
    """True after a start or a takeover. The remaining work must then be read from the State, not `events`."""
    version_of: Callable[[str, str], str]
    """The newest resourceVersion of an object, by kind (`Pod`) and key; empty if it is gone."""
    requests: Requests


class Actuator(Protocol):
    """Carries out one part of the logged decisions, such as evictions or bindings.

    It gets turns only while this replica is the leader, the store is reachable, and the watches of Nodes and
    Pods are current. There are many turns a second, so a turn without work must be cheap.
    """

    def turn(self, turn_context: TurnContext) -> Sequence[Payload]:
        """Send requests and read answers, without waiting. Returns the facts to commit, as one batch."""

    def close(self) -> None:
        """The leader's term has ended. No turn follows."""
