"""What a scenario counted, and which promises were broken."""

from dataclasses import dataclass, field

_MOST_SAID = 10


@dataclass
class Figures:
    """Figures of one scenario; `broken` has a line for each promise that was not kept."""

    rounds: int = 0
    acknowledged: int = 0
    lost: int = 0
    pause_s: float = 0.0  # the longest time in which nothing could be written or decided
    latency_s: float = 0.0  # of the slowest answer
    memory_mib: int = 0  # the most that a server had
    broken: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)  # figures that the table has no column for

    def check(self, kept: bool, otherwise: str) -> None:
        """Note a promise as broken unless it was `kept`."""
        if not kept and len(self.broken) < _MOST_SAID:
            self.broken.append(otherwise)
