"""The figures of a running recorder, for its line a minute and for its metrics."""

from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass, field
from threading import Lock


@dataclass
class KindFigures:
    """How the objects of one kind are followed."""

    objects: int = 0
    behind_s: float = 0
    """How long the oldest change has waited for the log; if the kind is not watched, how long that lasts."""
    watched: bool = False
    lists: int = 0
    expired: int = 0
    """How often the API server had forgotten the version that it was asked for (410)."""
    silent_connections: int = 0


@dataclass
class Figures:
    """What a recorder has done since it started."""

    kinds: defaultdict[str, KindFigures] = field(default_factory=lambda: defaultdict(KindFigures))
    """By resource, such as `pods` or `podgroups.scheduling.volcano.sh`."""
    events: int = 0
    """Events that were written to the log."""
    bytes_read: int = 0
    """The size of the objects that the API server has sent."""
    not_understood: int = 0
    agreements: Counter[str] = field(default_factory=Counter)
    """Advice, by how it compares with what the cluster's scheduler said."""


class RecorderProgress:
    """Figures that several threads change and read."""

    def __init__(self) -> None:
        self._figures = Figures()
        self._lock = Lock()

    @contextmanager
    def changing(self) -> Iterator[Figures]:
        """The figures, which no other thread reads or changes in the context."""
        with self._lock:
            yield self._figures

    def figures(self) -> Figures:
        """A copy of the figures as they are now."""
        with self._lock:
            return deepcopy(self._figures)
