"""How a job stands, and how it ended."""

import enum
from typing import NamedTuple


class LifeState(enum.StrEnum):
    """How a job stands. A job that has succeeded or failed keeps that state when it is deleted."""

    WAITING = "waiting"
    RUNNING = "running"
    SUSPENDED = "suspended"
    """A user has suspended it, or scaled it to zero."""
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    DELETED = "deleted"
    UNKNOWN = "unknown"
    """It neither waits nor runs, and the log does not show how it ended."""


class Ending(NamedTuple):
    """When a job ended, and how: its `state` is succeeded, failed, deleted or unknown."""

    at: int
    state: LifeState

    @property
    def is_result(self) -> bool:
        return self.state in (LifeState.SUCCEEDED, LifeState.FAILED)
