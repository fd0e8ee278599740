"""The messages from the threads that read an API server to the thread that writes the log."""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec

from ganger.domain.events import GapCause
from ganger.interpreting.observing.observer import Observation
from ganger.sources.api_server.lists import Collection


class Scope(NamedTuple):
    """The scope of one watch: a resource such as `pods`, in one namespace or everywhere (None)."""

    resource: str
    kind: str
    namespace: str | None = None

    @classmethod
    def of(cls, collection: Collection) -> Scope:
        """Return the watch scope of `collection`, ignoring its API version."""
        return cls(collection.kind.resource, collection.kind.name, collection.namespace)

    @classmethod
    def from_name(cls, name: str) -> Scope:
        resource, kind, namespace = name.split("/")
        return cls(resource, kind, namespace or None)

    @property
    def name(self) -> str:
        """The key under which the store saves this watch's resourceVersion."""
        return f"{self.resource}/{self.kind}/{self.namespace or ''}"

    @property
    def api_group(self) -> str:
        """The API group; empty for the core API."""
        return self.resource.partition(".")[2]


class Changed(msgspec.Struct, frozen=True, gc=False):
    """A watch event at resourceVersion `version`, `size` bytes long. `seen` is None for a bookmark."""

    scope: Scope
    version: str
    seen: Observation | None
    size: int = 0


class ListBegan(NamedTuple):
    """The start of a list of all objects. It replaces an earlier list that has not ended."""

    scope: Scope


class ListPart(NamedTuple):
    scope: Scope
    seen: Sequence[Observation]
    size: int


class ListEnded(NamedTuple):
    """The list is complete as of `version`, which is empty if the kind is not served any more."""

    scope: Scope
    version: str


class WatchBegan(NamedTuple):
    """The server has accepted a watch, at a time in microseconds.

    `has_caught_up` is True once all changes made before the reflector started have been delivered.
    `version` is the resourceVersion after which the watch begins.
    """

    scope: Scope
    at: int
    has_caught_up: bool = False
    version: str = ""


class WatchBroke(NamedTuple):
    """A message that a watch has ended at `since` (µs). `problem` is a sentence for the operator."""

    scope: Scope
    since: int
    cause: GapCause
    problem: str = ""


Arrival = Changed | ListBegan | ListPart | ListEnded | WatchBegan | WatchBroke
