"""Whether the volumes and devices of an assumed Pod allow its binding."""

from dataclasses import dataclass
from typing import TypeAlias


@dataclass(frozen=True)
class ClaimsReady:
    """The Pod can be bound."""


@dataclass(frozen=True)
class ClaimsAwaited:
    """Ask again in a later turn. The wait ends in ClaimsRefused if it takes too long."""

    waits_for: str


@dataclass(frozen=True)
class ClaimsRefused:
    """The binding has failed. `reason` is for the condition of the Pod."""

    reason: str


Readiness: TypeAlias = ClaimsReady | ClaimsAwaited | ClaimsRefused
